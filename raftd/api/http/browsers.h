/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps web pages away from the client ports: --cors and --host-whitelist.
 *
 * A browser sends Origin with every request that can write, and with every cross-origin request whose response a script can read. Any
 * origin that --cors does not list is rejected before the request has an effect. That leaves DNS rebinding: a page whose own host name
 * now resolves to raftd sends GET without Origin. Only its Host header reveals it, and TLS prevents it.
 *
 * raftd's own origin is accepted only below /ui/, where no request can write.
 */
#ifndef RAFTD_API_HTTP_BROWSERS_H
#define RAFTD_API_HTTP_BROWSERS_H

#include "raftd/api/api.h"

/*
 * Checks the Origin and Host of a request, and adds the CORS headers to its response. Returns false if it has rejected the request.
 * `reads_keys`: a GET of the path returns keys or values.
 */
bool browsers_admit(const struct api_http_options *options, struct http_call *call, const struct http_request *request, bool reads_keys);
/* Checks a request below /ui/. Returns false if it has rejected the request. */
bool browsers_admit_page(const struct api_http_options *options, struct http_call *call, const struct http_request *request);

#endif
