/* SPDX-License-Identifier: Apache-2.0 */
/* The number of elements of an array. The argument must not be a pointer. */
#ifndef COMMON_ARRAY_H
#define COMMON_ARRAY_H

#define COUNT_OF(array) (sizeof(array) / sizeof *(array))

#endif
