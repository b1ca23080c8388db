// What may run, and what may be published.
//
// One rule permits, the others each forbid what lacks something; all that speak are reported, not only the first.

@id("patches-run")
@says("A patch that no rule below forbids may run.")
permit (principal is Node, action in [Action::"run", Action::"activate"], resource);

@id("updates-install")
@says("A full update that no rule below forbids may be installed.")
permit (principal is Node, action == Action::"install", resource);

@id("commanders-publish")
@says("Commanders and authors put patches into the channel.")
permit (principal, action == Action::"publish", resource)
when { principal in Role::"commander" || principal in Role::"author" };

// --- signatures ----------------------------------------------------------------------------------------------------

@id("refusal-blocks")
@says("A signed refusal blocks the patch until its signer withdraws it.")
@needs("every refusal withdrawn by its signer")
@cure("withdraw")
forbid (principal, action in Action::"use", resource)
when { context.signed.refuse.count > 0 };

@id("patch-has-author")
@says("A patch needs the signature of its author.")
@needs("a statement of the author")
@cure("author")
forbid (principal, action in Action::"use", resource)
unless { context.signed.author.count >= 1 };

@id("independent-review")
@says("Somebody other than the author has reviewed the patch. In an emergency the review may follow.")
@needs("a review by a reviewer other than the author")
@cure("review")
forbid (principal, action in Action::"use", resource)
unless { context.signed.review.count >= 1 }
unless { context has emergency && context.now < context.emergency.ends };

@id("rehearsal-passed")
@says("Every patch is rehearsed before it runs, in an emergency too.")
@needs("a rehearsal of this very patch that passed")
@cure("rehearse")
forbid (principal, action in Action::"use", resource)
unless { context.signed.rehearse.count >= 1 };

@id("rehearsal-not-failed")
@says("A rehearsal that failed blocks until the same person has seen one pass.")
@needs("the rehearsal that failed repeated, and passed")
@cure("rehearse")
forbid (principal, action in Action::"use", resource)
when { context.signed.rehearse_failed.count > 0 };

// --- consensus -----------------------------------------------------------------------------------------------------
//
// A laxer class that is accepted changes how a patch is put in place, live or dark. It is no approval, and replaces none: what was
// computed as touching consensus, or was computed by nobody, is approved whoever calls it local.

@id("consensus-is-approved")
@says("A patch that touches consensus needs an approval, even in an emergency or with an accepted laxer class.")
@needs("an approval")
@cure("approve")
forbid (principal, action in Action::"use", resource)
when {
  context.patch.computed != Class::"local" ||
  context.patch.class != Class::"local" ||
  context.patch.critical > 0
}
unless { context.signed.approve.count >= 1 };

@id("laxer-class-is-accepted")
@says("A reviewer must accept, with a reason, a consensus class that is laxer than the computed one.")
@needs("a reviewer other than the author who accepts the laxer consensus class, with a reason")
@cure("accept-laxer")
forbid (principal, action in Action::"use", resource)
when { context.patch.laxer }
unless { context.signed.accept_laxer.count >= 1 };

@id("replicated-goes-dark")
@says("A patch that changes replicated behaviour must be applied dark, never live on one node.")
@needs("applying it dark (`suture apply --dark`), and activating it everywhere at one agreed point")
forbid (principal, action == Action::"run", resource)
when { context.patch.class == Class::"replicated" && context.switch != Switch::"dark" };

@id("replicated-at-agreed-point")
@says("A patch that changes replicated behaviour takes effect at one point that the whole group has agreed on.")
@needs("a point of activation that the group has agreed on (`suture rollout arm`)")
forbid (principal, action in [Action::"activate", Action::"install"], resource)
when { context.patch.class == Class::"replicated" }
unless { context.agreed_point };

// --- what the delta is ---------------------------------------------------------------------------------------------

@id("full-update-is-not-hot")
@says("A change that the analysis refuses may not go into a running process.")
@needs("a delta that the analysis calls hot, or the full update (`suture diff --full-update`)")
forbid (principal, action in [Action::"run", Action::"activate", Action::"publish"], resource)
when { context.patch.verdict == Verdict::"full-update" };

@id("layouts-need-hooks")
@says("Hooks must convert each type whose layout changes.")
@needs("hooks that convert the values of every type whose layout changes (`suture build --type NAME=hooks`)")
forbid (principal, action in Action::"use", resource)
when { context.patch.layouts > 0 && !context.patch.hooks };

// --- embargo -------------------------------------------------------------------------------------------------------

@id("embargo-is-encrypted")
@says("A bundle under embargo goes into the channel only encrypted for its readers.")
@needs("the bundle encrypted to its recipients (`suture channel add --help`), or the end of the embargo")
forbid (principal, action == Action::"publish", resource)
when {
  context has case && context.case has embargo &&
  context.now < context.case.embargo && !context.patch.encrypted
};

@id("nothing-leaks")
@says("No public file may reveal the vulnerability before the embargo ends.")
@needs("every finding of `suture leak-check` mended, or the end of the embargo")
forbid (principal, action == Action::"publish", resource)
when {
  context has case && context.case has embargo &&
  context.now < context.case.embargo && context.patch.leaks > 0
};
