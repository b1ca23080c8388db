// What an emergency is.
//
// While it lasts, `independent-review` lets a patch through, and what it asks for is
// owed. Once the emergency has ended, that rule forbids again: a patch whose debts are not paid does not run any longer anywhere new.

@id("emergency-is-declared")
@says("An emergency is declared by a commander who did not write the patch.")
@needs("a declaration of the emergency by a commander who is no author of the patch")
@cure("declare-emergency")
forbid (principal, action in Action::"use", resource)
when { context has emergency }
unless { context.signed.declare_emergency.count >= 1 };

@id("emergency-is-short")
@says("An emergency lasts 72 hours at most, counted from its first declaration.")
@needs("an emergency that ends within 72 hours of its start (`suture sign --duration`)")
forbid (principal, action in Action::"use", resource)
when {
  context has emergency &&
  (context.emergency.ends.durationSince(context.emergency.started) > duration("72h") ||
   context.emergency.started > context.now)
};
