/* SPDX-License-Identifier: Apache-2.0 OR MIT
 *
 * Hooks and shadow variables for the source of a fix that Suture applies. Hooks run in the target
 * process around an operation. Shadow variables add fields to an existing structure. Include this
 * file in the fix. Nothing has to be linked.
 *
 * HOOKS are functions of the fix, found by the names below. They run on a thread that was blocked
 * in the kernel, while the other threads keep running. A nonzero result aborts the operation and
 * leaves the process unchanged.
 *
 *     int suture_pre_apply(void)    before the new code is switched on; other threads run old code
 *     int suture_post_apply(void)   when it is on
 *     int suture_pre_revert(void)   before the old code is switched on again
 *     int suture_post_revert(void)  when it is on again
 *
 * Hooks run around every switch by `suture apply`, `revert` or `toggle`. An operation that fails
 * between two hooks rolls back with the opposite hook: `suture_post_revert` cleans up after
 * `suture_pre_apply`. If suture is killed around a hook, the next operation may run that hook
 * again, or its opposite.
 *
 * A hook must not throw, call `pthread_exit`, or wait for a lock that another thread may hold for
 * long. With -Wl,--gc-sections, keep each hook with an option such as -Wl,-u,suture_pre_apply.
 * `suture build` does that automatically.
 *
 * SHADOW VARIABLES belong to an object and a number that the author chooses:
 *
 *     struct peer_extra *extra = suture_shadow_get(peer, 1, sizeof *extra, 0);
 *     ...
 *     suture_shadow_free(peer, 1);      where the peer is freed
 *
 * They belong to the patch: a patch that is reverted and applied again starts without them.
 */
#ifndef SUTURE_H
#define SUTURE_H

#include <stddef.h>
#include <stdlib.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SUTURE_SHARED __attribute__((weak, visibility("hidden")))
#define SUTURE_ONCE SUTURE_SHARED __attribute__((noinline))

int suture_pre_apply(void);
int suture_post_apply(void);
int suture_pre_revert(void);
int suture_post_revert(void);

enum { SUTURE_SHADOW_BUCKETS = 4096 };

struct suture_shadow {
	struct suture_shadow *next;
	const void *object;
	unsigned long id;
	unsigned long reserved; /* keeps what follows aligned for any type */
};

/* One table for all files of the fix. */
SUTURE_SHARED struct suture_shadow *suture_shadow_table[SUTURE_SHADOW_BUCKETS];
SUTURE_SHARED char suture_shadow_lock;

static inline struct suture_shadow **suture_shadow_bucket(const void *object, unsigned long id)
{
	unsigned long hash = ((unsigned long)object >> 4 ^ id * 31) * 0x9e3779b97f4a7c15ul;
	return &suture_shadow_table[hash >> 52];
}

static inline void suture_shadow_enter(void)
{
	while (__atomic_test_and_set(&suture_shadow_lock, __ATOMIC_ACQUIRE))
		__builtin_ia32_pause();
}

static inline void suture_shadow_leave(void) { __atomic_clear(&suture_shadow_lock, __ATOMIC_RELEASE); }

static inline struct suture_shadow *suture_shadow_find(const void *object, unsigned long id)
{
	struct suture_shadow *shadow = *suture_shadow_bucket(object, id);
	while (shadow && (shadow->object != object || shadow->id != id))
		shadow = shadow->next;
	return shadow;
}

/* Returns the shadow variable `id` of `object`, creating it with `size` zeroed bytes if needed. The
 * optional `constructor` initializes it before other threads can see it. Returns NULL if allocation
 * fails or `constructor` returns nonzero. */
SUTURE_ONCE void *suture_shadow_get(const void *object, unsigned long id, size_t size,
				    int (*constructor)(void *shadow, const void *object))
{
	struct suture_shadow *found, *made;
	suture_shadow_enter();
	found = suture_shadow_find(object, id);
	suture_shadow_leave();
	if (found)
		return found + 1;
	made = (struct suture_shadow *)calloc(1, sizeof *made + size);
	if (!made)
		return NULL;
	made->object = object;
	made->id = id;
	if (constructor && constructor(made + 1, object) != 0) {
		free(made);
		return NULL;
	}
	suture_shadow_enter();
	found = suture_shadow_find(object, id);
	if (!found) {
		struct suture_shadow **bucket = suture_shadow_bucket(object, id);
		made->next = *bucket;
		*bucket = made;
	}
	suture_shadow_leave();
	if (found) { /* another thread was faster */
		free(made);
		return found + 1;
	}
	return made + 1;
}

/* Frees the shadow variable `id` of `object`, if there is one. */
SUTURE_ONCE void suture_shadow_free(const void *object, unsigned long id)
{
	struct suture_shadow **link, *found = NULL;
	suture_shadow_enter();
	for (link = suture_shadow_bucket(object, id); *link; link = &(*link)->next) {
		if ((*link)->object == object && (*link)->id == id) {
			found = *link;
			*link = found->next;
			break;
		}
	}
	suture_shadow_leave();
	free(found);
}

#ifdef __cplusplus
}
#endif

#endif
