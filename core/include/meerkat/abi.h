/*
 * meerkat/abi.h - the version of the boundary
 *
 * Rules of the boundary, so that an old plugin runs on a newer core:
 *  1. Handles (mk_module, mk_inst, mk_session, ...) are opaque.
 *  2. A struct the CORE allocates only grows at its end.
 *  3. A struct the PLUGIN allocates starts with .size = sizeof it. The core
 *     takes the members that a shorter one lacks as zero.
 *  4. A published number (hook id, verdict, status) is never reused.
 *  5. A changed meaning gets a new name. NEWS lists the names that were deleted.
 * No libxml2, GnuTLS, libevent or database type appears in these headers.
 */
#ifndef MK_ABI_H
#define MK_ABI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MK_ABI_MAJOR     1u    /* changes when an old plugin can't run    */
#define MK_ABI_MINOR     73u   /* grows with every addition               */
#ifndef MK_ABI_TARGET          /* oldest core minor the author needs      */
#define MK_ABI_TARGET MK_ABI_MINOR
#endif
#define MK_PLUGIN_MAGIC  0x4d4b5031u                          /* "MKP1"   */

/* What a binary was built for; printed when a plugin is refused. */
#if defined(__LP64__)
#define MK_ABI_MODEL "lp64"
#else
#define MK_ABI_MODEL "ilp32"
#endif
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#define MK_ABI_ORDER "le"
#else
#define MK_ABI_ORDER "be"
#endif
#define MK_ABI_BUILD MK_ABI_MODEL " " MK_ABI_ORDER " time64"

#define MK_API __attribute__((visibility("default")))
/* To ignore the result is a leak, or skips a check. GCC warns even after a cast to void. */
#define MK_MUST_USE __attribute__((warn_unused_result))

#ifdef __cplusplus
#define MK_BEGIN_DECLS extern "C" {
#define MK_END_DECLS }
#else
#define MK_BEGIN_DECLS
#define MK_END_DECLS
#endif

#endif
