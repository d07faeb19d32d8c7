/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/local_holder.h"

#include <sys/utsname.h>

#include "fsd/client/identity.h"
#include "fsd/client/process.h"
#include "fskeys/holder.h"

void local_holder_describe(struct fs *fs, uid_t uid, int32_t process, struct buf *out)
{
    struct process_name name = process_name(process);
    struct utsname machine = {0};

    uname(&machine);
    holder_encode(&(struct holder){.user = slice_of_text(identity_local_name(fs, uid)),
                                   .host = slice_of_text(machine.nodename),
                                   .command = slice_of_text(name.text),
                                   .pid = process},
                  out);
}

int32_t local_holder_of_lease(int32_t thread)
{
    int32_t process, parent;
    struct process_name name;

    if (thread <= 0 || !process_find(thread, &process, &parent))
        return 0;
    name = process_name(process);
    return strcmp(name.text, "mkdir") == 0 || strcmp(name.text, "mktemp") == 0 ? parent : process;
}
