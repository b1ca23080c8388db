// When the advisory may be published. It may unless a rule forbids it.
//
// `context.protection` is there if `suture advisory publish` has asked the server about the rollouts of the case.

@id("bft-groups-are-protected")
@says("A vulnerability stays secret until every BFT group goes on under attack.")
@needs("the patch on more than two thirds of the voting power of each BFT group")
forbid (principal, action == Action::"disclose", resource)
when { context has protection && context.protection has bft }
unless { 3 * context.protection.bft.patched > 2 * context.protection.bft.power };
