/* SPDX-License-Identifier: Apache-2.0 OR MIT
 *
 * Lets the nodes of a consensus group change a rule at one agreed point. Link
 * libsuture_activation_c.a. crates/core/suture-activation/README.md lists the duties of the host.
 *
 * - A function that fails returns -1 or NULL and changes nothing. `suture_activation_error` says why.
 * - A function with `out` and `capacity` returns the number of bytes that it wrote. It fails if they
 *   don't fit.
 * - Only one thread at a time may use a node. Callbacks must not call this library or throw.
 * - Pointers must be valid. A pointer with a size or count of 0 may be NULL.
 */
#ifndef SUTURE_ACTIVATION_H
#define SUTURE_ACTIVATION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SUTURE_ACTIVATION_FEATURES_MAX 32
#define SUTURE_ACTIVATION_MEMBERS_MAX 128
#define SUTURE_ACTIVATION_NONCE_BYTES 16
/* Capacities that are always enough. */
#define SUTURE_ACTIVATION_LINE_MAX 512
#define SUTURE_ACTIVATION_SIGNAL_BYTES_MAX 128
#define SUTURE_ACTIVATION_RULES_BYTES_MAX 2048
#define SUTURE_ACTIVATION_NODE_BYTES_MAX 2048
#define SUTURE_ACTIVATION_OFFER_BYTES_MAX 5120
#define SUTURE_ACTIVATION_LEDGER_BYTES_MAX 42112

/* A node with its ledger. */
typedef struct suture_activation suture_activation;
/* The versions that are active at one height. */
typedef struct suture_activation_rules suture_activation_rules;

typedef struct {
    const void *data;
    size_t size;
} suture_activation_bytes;

/* The versions of one feature that the running code has. */
typedef struct {
    const char *feature;
    uint32_t lowest, highest;
} suture_activation_range;

typedef struct {
    suture_activation_bytes chain, member; /* 1 to 32 bytes each */
    uint64_t first_height;                 /* the first block that is counted, the same on all members */
    void *context;                         /* passed to the callbacks */
    /* Replaces the node's file atomically. Returns 0 only when the bytes are durable. */
    int (*store)(void *context, const void *data, size_t size);
    /* Writes up to SUTURE_ACTIVATION_FEATURES_MAX ranges, and returns their number. The library asks
     * anew for each question, so a patch changes the answer by replacing this function. */
    size_t (*support)(void *context, suture_activation_range *ranges);
} suture_activation_host;

typedef struct {
    suture_activation_bytes id;
    uint64_t power;
} suture_activation_member;

/* A signal in a block, with the sender that the host has authenticated. */
typedef struct {
    suture_activation_bytes sender, signal;
} suture_activation_signed;

typedef struct {
    uint64_t height, term, time;             /* term and time may stay 0 */
    const suture_activation_member *members; /* those that decide the next block */
    size_t member_count;
    const suture_activation_signed *signals;
    size_t signal_count;
} suture_activation_block;

/* The host sets `feature`, and a handshake sets the rest. */
typedef struct {
    const char *feature;
    bool agreed; /* false if one side lacks the feature */
    uint32_t version;
} suture_activation_agreed;

/* THE DECISION */

/* Whether `version` of `feature`, or a higher one, is active. A patch calls this where the old and
 * the new rule differ. */
bool suture_activation_is_active(const suture_activation_rules *rules, const char *feature, uint32_t version);

/* The rules for the next block. They are valid until the node changes or is closed. */
const suture_activation_rules *suture_activation_current(const suture_activation *node);

/* Returns 0 if the node may propose, vote on and execute the next block. Otherwise it must wait and
 * ask again. Ask before such work, and again before its result is signed or stored. */
int suture_activation_check(const suture_activation *node);

/* START AND END */

/* `stored` is what `store` was last given, or NULL if there is no such file yet. */
suture_activation *suture_activation_open(const suture_activation_host *host, const void *stored, size_t size);
void suture_activation_close(suture_activation *node);

/* One sentence about this thread's last failure. It is valid until the next one. */
const char *suture_activation_error(void);

/* THE SOCKET */

/* Answers a request line. The reply ends with a line feed and has no NUL. A refusal is a reply too.
 * `capacity` must be at least SUTURE_ACTIVATION_LINE_MAX. */
ptrdiff_t suture_activation_handle(suture_activation *node, const void *line, size_t size, void *out,
                                   size_t capacity);

/* THE CHAIN */

/* Writes the signal number `index` of those that the chain still lacks. Returns 0 after the last. */
ptrdiff_t suture_activation_signal(const suture_activation *node, size_t index, void *out, size_t capacity);

/* Whether a member's signal would change the ledger now. A proposer leaves out the others. */
bool suture_activation_wants(const suture_activation *node, const suture_activation_signed *signal);

/* Counts a decided block after it was executed. Unreadable and senseless signals are ignored. */
int suture_activation_apply(suture_activation *node, const suture_activation_block *block);

/* Write and read the ledger. It belongs to the application's state and to its snapshots. */
ptrdiff_t suture_activation_save(const suture_activation *node, void *out, size_t capacity);
int suture_activation_load(suture_activation *node, const void *ledger, size_t size);

/* Writes the current rules as the flag for a message. */
ptrdiff_t suture_activation_flag(const suture_activation *node, void *out, size_t capacity);

/* The rules for a message that a quorum has decided, from its flag. They are valid until the node
 * changes or is closed. If this fails, the node must not process the message. */
const suture_activation_rules *suture_activation_obey(suture_activation *node, const void *flag, size_t size);

/* PEERS */

/* Raises the lowest version that this node runs or accepts from a peer, for good. */
int suture_activation_raise_floor(suture_activation *node, const char *feature, uint32_t version);

/* Writes the offer for the peer that has sent the nonce `received`. */
ptrdiff_t suture_activation_offer(const suture_activation *node,
                                  const uint8_t received[SUTURE_ACTIVATION_NONCE_BYTES], void *out,
                                  size_t capacity);

/* Checks a peer's offer, and finds the highest common version of each of `features`. `own` is the offer
 * that this node has sent, `sent` is its nonce, and `peer` is the authenticated sender of `theirs`. */
int suture_activation_negotiate(suture_activation_bytes own, suture_activation_bytes theirs,
                                suture_activation_bytes peer, const uint8_t sent[SUTURE_ACTIVATION_NONCE_BYTES],
                                suture_activation_agreed *features, size_t count);

#ifdef __cplusplus
}
#endif

#endif
