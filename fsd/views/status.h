/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The view .status: what scripts and monitoring want to know of the store, one value a file. Each is asked for when the file is opened; which there are
 * the table in status.c says.
 */
#ifndef FSD_VIEWS_STATUS_H
#define FSD_VIEWS_STATUS_H

#include "fsd/views/virtual_dir.h"

extern const struct view_ops status_view_ops;

#endif
