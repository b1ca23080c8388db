/* SPDX-License-Identifier: Apache-2.0 OR MIT
 *
 * Lets a fix change a rule of a consensus group at one point, in a program that doesn't link
 * suture-activation. Include this file in the fix. Nothing has to be linked.
 *
 *     struct suture_point suture_point_keys;          the name must begin like this
 *     ...
 *     if (suture_point_reached(&suture_point_keys, height)) the new rule; else the old rule;
 *
 * The node's agent writes the point into the variable. While the outcome is open, a question for
 * the point or a later position waits. Ask once for each height, before the work on it has any effect.
 *
 * A build of the fixed source would wait for ever. Before a release, write the point as a constant.
 */
#ifndef SUTURE_POINT_H
#define SUTURE_POINT_H

#include <poll.h>
#include <stdint.h>

enum { SUTURE_POINT_UNTOLD, SUTURE_POINT_NONE, SUTURE_POINT_OPEN, SUTURE_POINT_DECIDED };

struct suture_point {
	uint64_t state;
	uint64_t at;
	uint64_t passed; /* the highest position that got the old rule; the agent reads it */
};

static inline int suture_point_reached(struct suture_point *point, uint64_t position)
{
	for (;;) {
		uint64_t passed = __atomic_load_n(&point->passed, __ATOMIC_SEQ_CST);
		uint64_t state = __atomic_load_n(&point->state, __ATOMIC_SEQ_CST);
		uint64_t at = __atomic_load_n(&point->at, __ATOMIC_SEQ_CST);
		if (state == SUTURE_POINT_DECIDED)
			return position >= at;
		if (state == SUTURE_POINT_UNTOLD || (state == SUTURE_POINT_OPEN && position >= at))
			poll(0, 0, 1);
		else if (position <= passed)
			return 0;
		else /* Then it looks again, since the agent may have read `passed` just before. */
			__atomic_compare_exchange_n(&point->passed, &passed, position, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
	}
}

#endif
