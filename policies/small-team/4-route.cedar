// Which way a case goes: hot patch, a switch that turns the vulnerable part off, or the full update.
//
// Each route is asked for on its own. Of those that are permitted and not forbidden the first counts, in the order
// hot-patch, mitigate-by-toggle, full-update. The due time is the earliest of the case's own and the `@within` of
// every rule that spoke for the route, counted from when the case was opened.

// --- hot patch -----------------------------------------------------------------------------------------------------

@id("exploited-goes-hot")
@says("A vulnerability that is being exploited must be patched within a day.")
@within("24h")
@roles("commander, author, reviewer, operator")
permit (principal, action == Action::"hot-patch", resource)
when { context.case.exploited };

@id("exposed-and-severe-goes-hot")
@says("An exposed vulnerability that is rated high or critical must be patched within three days.")
@within("3d")
@roles("commander, author, reviewer, operator")
permit (principal, action == Action::"hot-patch", resource)
when {
  context.case.exposed &&
  [Severity::"high", Severity::"critical"].contains(context.case.severity)
};

@id("due-soon-goes-hot")
@says("A case that is due within 14 days of its opening does not wait for a maintenance window.")
@roles("commander, author, reviewer, operator")
permit (principal, action == Action::"hot-patch", resource)
when {
  context.case has due &&
  context.case.due.durationSince(context.case.opened) <= duration("14d")
};

@id("analysis-says-full-update")
@says("The analysis says that the change needs a restart.")
forbid (principal, action == Action::"hot-patch", resource)
when { context has patch && context.patch.verdict == Verdict::"full-update" };

@id("layout-without-hooks")
@says("The layout of a type changes, and no hooks convert its values.")
forbid (principal, action == Action::"hot-patch", resource)
when { context has patch && context.patch.layouts > 0 && !context.patch.hooks };

@id("too-large-to-review")
@says("A change of more than 40 functions or 256 KiB is a release, not a patch: nobody reviews it in a hurry.")
forbid (principal, action == Action::"hot-patch", resource)
when { context has patch && (context.patch.functions > 40 || context.patch.bytes > 262144) };

@id("replicated-only-if-exploited")
@says("A fix that changes replicated behaviour needs a full update, unless the vulnerability is exploited.")
forbid (principal, action == Action::"hot-patch", resource)
when {
  (context has patch && context.patch.class == Class::"replicated") ||
  (!(context has patch) && context.case.impact.consensus == Impact::"direct")
}
unless { context.case.exploited };

// --- toggle --------------------------------------------------------------------------------------------------------

@id("toggle-helps-now")
@says("A setting of the program that turns the vulnerable part off must be used within a day.")
@within("24h")
@roles("commander, operator")
permit (principal, action == Action::"mitigate-by-toggle", resource)
when { context.case.toggle && (context.case.exploited || context.case.exposed) };

@id("toggle-until-there-is-a-delta")
@says("Operators turn an exploited part off first, and patch it as soon as there is a delta.")
forbid (principal, action == Action::"hot-patch", resource)
when { context.case.exploited && context.case.toggle && !(context has patch) };

// --- full update ---------------------------------------------------------------------------------------------------

@id("full-update-is-always-open")
@says("A full update is always allowed.")
@roles("commander, author, reviewer, operator")
permit (principal, action == Action::"full-update", resource);
