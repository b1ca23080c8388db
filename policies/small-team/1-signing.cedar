// The default rules, made to work for two people of one team. They give up this:
// - A reviewer may be of the author's team, so two colleagues can run any code on all nodes.
// - One approval is enough for a patch that touches consensus. The default rules ask for two teams.
// - The builder signs as an author, so a reviewer with root on its machine needs no second person. `suture init --help` says how to move it.

// Who may make which statement about a patch.
//
// A statement that is not permitted here does not count, however genuine its signature is. The same rules say who
// could give what is missing. Roles and teams are those of the trust root.

@id("authors-author")
@says("Authors write patches.")
permit (principal in Role::"author", action == Action::"author", resource);

@id("builders-build")
@says("Builders, and authors on their own machines, say how a patch was built.")
permit (principal, action == Action::"build", resource)
when { principal in Role::"builder" || principal in Role::"author" };

@id("others-reproduce")
@says("Everybody but the authors may build a patch again, and say that the result is the same.")
permit (principal, action == Action::"reproduce", resource)
unless { context.authors.contains(principal) };

@id("rehearsers-rehearse")
@says("Rehearsers, builders, reviewers and operators rehearse a patch.")
permit (principal, action == Action::"rehearse", resource)
when {
  principal in Role::"rehearser" ||
  principal in Role::"builder" ||
  principal in Role::"reviewer" ||
  principal in Role::"operator"
};

@id("reviewers-review")
@says("Reviewers review.")
permit (principal in Role::"reviewer", action == Action::"review", resource);

@id("approvers-approve")
@says("Approvers, reviewers and commanders approve patches that touch consensus.")
permit (principal, action == Action::"approve", resource)
when { principal in Role::"approver" || principal in Role::"reviewer" || principal in Role::"commander" };

@id("reviewers-accept-laxer")
@says("Reviewers accept a consensus class that is laxer than the computed one.")
permit (principal in Role::"reviewer", action == Action::"accept-laxer", resource);

@id("commanders-declare")
@says("Commanders declare an emergency.")
permit (principal in Role::"commander", action == Action::"declare-emergency", resource);

@id("anyone-refuses")
@says("Everybody in the trust root may refuse a patch, and take the refusal back.")
permit (principal, action in [Action::"refuse", Action::"withdraw"], resource);

@id("author-is-not-reviewer")
@says("An author may not review or approve their own patch, nor declare an emergency for it.")
forbid (
  principal,
  action in [Action::"review", Action::"approve", Action::"accept-laxer", Action::"declare-emergency"],
  resource
)
when { context.authors.contains(principal) };
