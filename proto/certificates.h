/* SPDX-License-Identifier: Apache-2.0 */
/* The keys and methods with which a cluster manages the certificates of its machines. The keys start with a NUL byte. */
#ifndef PROTO_CERTIFICATES_H
#define PROTO_CERTIFICATES_H

#define CERT_KEY_BEGIN "\0cert:"
#define CERT_MACHINE_BEGIN CERT_KEY_BEGIN "machine/"       /* followed by a machine's name; the value is a raftfs.MachineRecord */
#define CERT_DENIED_BEGIN CERT_KEY_BEGIN "denied/"         /* followed by a key ID; the value is the machine's name */
#define CERT_DENIED_USER_BEGIN CERT_DENIED_BEGIN "user/"   /* followed by a removed user's name; see ctl/certs/registry.h */
#define CERT_INVITATION_BEGIN CERT_KEY_BEGIN "invitation/" /* followed by a machine's name */
#define CERT_GROUP_BEGIN CERT_KEY_BEGIN "group/"           /* followed by a machine group's name; the value is a raftfs.GroupRecord */
#define CERT_ROTATION_KEY CERT_KEY_BEGIN "rotation"
#define CERT_UPTIME_KEY CERT_KEY_BEGIN "uptime" /* the value is a raftfs.FleetUptime */
#define CERT_KEY_END "\0cert;"                  /* the first key after those with CERT_KEY_BEGIN */
#define CERT_DENIED_END CERT_KEY_BEGIN "denied0"

#define CERT_REQUEST_PATH "/raftfs.Certificates/Request"
#define CERT_NEXT_PATH "/raftfs.Certificates/Next"
#define CERT_WATCH_PATH "/raftfs.Certificates/Watch"
#define CERT_BODY_BYTES_MAX (64u << 10)

#define CERT_DENIED_USER_TEXT                                                                                                              \
    "a user of this name was removed, and its certificates would work again; choose another name, or first run raftctl rotate-ca"

#define CERT_INVITATION_NAME "raftfs-invitation" /* the common name of an invitation's certificate */
#define CERT_CA_NAME_BEGIN "raftfs CA "          /* of the common name of a CA that raftctl has created */
#define CERT_USER_BEGIN "mount-"                 /* followed by a machine's name: its store user */

#endif
