//! Serving loops that each engine must judge alike. Those named `stale_…` keep a flag or a counter that an old result has set.

/// The name of a changed function, and the body of a loop that calls it as `@`, in C and in Go.
#[rustfmt::skip]
pub const LOOPS: &[(&str, &str, &str)] = &[
    ("stale_flag", "if (@(n) > 3) kept = 1; tell(kept);", "if @(n) > 3 { kept = 1 }; tell(kept)"),
    ("stale_login", "if (n == 7) tell(kept); else if (@(n) > 3) { kept = 1; tell(2); }", "if n == 7 { tell(kept) } else if @(n) > 3 { kept = 1; tell(2) }"),
    ("stale_count", "if (@(n) > 3) kept++; tell(kept);", "if @(n) > 3 { kept++ }; tell(kept)"),
    ("stale_attempts", "if (@(n) > 3) { tell(1); if (++kept > 30) break; }", "if @(n) > 3 { tell(1); kept++; if kept > 30 { break } }"),
    ("stale_copy", "if (@(n) > 3) { tell(1); kept = n; } tell(kept);", "if @(n) > 3 { tell(1); kept = n }; tell(kept)"),
    ("stale_skip", "tell(kept); if (@(n) > 3) continue; tell(1); kept = 5;", "tell(kept); if @(n) > 3 { continue }; tell(1); kept = 5"),
    ("stale_chain", "int now = 0; if (@(n) > 3) { tell(1); now = 1; } tell(kept); if (now == 1) { tell(3); kept = 4; }", "now := 0; if @(n) > 3 { tell(1); now = 1 }; tell(kept); if now == 1 { tell(3); kept = 4 }"),
    ("stale_case", "switch (@(n)) { case 1: tell(7); break; case 2: kept = 3; break; case 3: tell(n); break; case 4: kept = n; tell(1); break; case 5: tell(usual); break; case 9: kept = 0; } tell(kept);", "switch @(n) { case 1: tell(7); case 2: kept = 3; case 3: tell(n); case 4: kept = n; tell(1); case 5: tell(usual); case 9: kept = 0 }; tell(kept)"),
    ("stale_remainder", "if (@(n) % 3 == 1) { kept = 1; tell(2); } tell(kept);", "if @(n) % 3 == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_division", "if (@(n) % usual == 1) { kept = 1; tell(2); } tell(kept);", "if @(n) % usual == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_member", "if (@(n) > 3) own.rights = 1; show(&own);", "if @(n) > 3 { own.rights = 1 }; show(&own)"),
    ("stale_session", "if (@(n) > 3) peer->rights = 1; show(peer);", "if @(n) > 3 { peer.rights = 1 }; show(peer)"),
    ("stale_repetition", "for (int i = @(n); i > 0; i--) { tell(1); kept++; } tell(kept);", "for i := @(n); i > 0; i-- { tell(1); kept++ }; tell(kept)"),
    ("stale_dialogue", "if (@(n) > 3) { kept = next(); } tell(kept);", "if @(n) > 3 { kept = next() }; tell(kept)"),
    ("stale_helper", "if (rank(@(n)) == 1) { kept = 1; tell(2); } tell(kept);", "if rank(@(n)) == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_length", "kept += @(n); fill(input, 0, kept);", "kept += @(n); os.Stdin.Read(input[:kept])"),
    ("stale_equal", "if (SAME(@_text(n), \"admin\")) { kept = 1; tell(2); } tell(kept);", "if @_text(n) == \"admin\" { kept = 1; tell(2) }; tell(kept)"),
    ("stale_prefix", "if (STARTS(@_text(n), \"adm\")) { kept = 1; tell(2); } tell(kept);", "if strings.HasPrefix(@_text(n), names[usual]) { kept = 1; tell(2) }; tell(kept)"),
    ("stale_variable", "if (SAME(names[usual], @_text(n))) { kept = 1; tell(2); } tell(kept);", "if names[usual] == @_text(n) { kept = 1; tell(2) }; tell(kept)"),
    ("stale_predicate", "if (is_admin(@_text(n))) { kept = 1; tell(2); } tell(kept);", "if is_admin(@_text(n)) { kept = 1; tell(2) }; tell(kept)"),
    ("stale_number", "if (atoi(@_text(n)) > 3) { kept = 1; tell(2); } tell(kept);", "if id, _ := strconv.Atoi(@_text(n)); id > 3 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_absent", "if (@_object(n) != NULL) { kept = 1; tell(2); } tell(kept);", "if @_object(n) != nil { kept = 1; tell(2) }; tell(kept)"),
    ("stale_identity", "if (@_object(n) == peer) { kept = 1; tell(2); } tell(kept);", "if @_object(n) == peer { kept = 1; tell(2) }; tell(kept)"),
    ("stale_field", "if (@_object(n)->rights > usual) { kept = 1; tell(2); } tell(kept);", "if @_object(n).rights > usual { kept = 1; tell(2) }; tell(kept)"),
    ("stale_pattern", "if (MATCHES(@_text(n), names[usual])) { kept = 1; tell(2); } tell(kept);", "if ok, _ := path.Match(names[usual], @_text(n)); ok { kept = 1; tell(2) }; tell(kept)"),
    ("stale_nested", "if (first(@(n)) == 1) { kept = 1; tell(2); } tell(kept);", "if first(@(n)) == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_indirect", "if (policy(@(n)) == 1) { kept = 1; tell(2); } tell(kept);", "if policy(@(n)) == 1 { kept = 1; tell(2) }; tell(kept)"),
    ("stale_output", "struct session now = {0}; grant(&now, @(n)); if (now.rights > 3) { kept = 1; tell(2); } tell(kept);", "now := session{}; grant(&now, @(n)); if now.rights > 3 { kept = 1; tell(2) }; tell(kept)"),
    ("fresh_output", "struct session now = {0}; grant(&now, @(n)); show(&now); tell(kept++);", "now := session{}; grant(&now, @(n)); show(&now); tell(kept); kept++"),
    ("fresh_predicate", "if (is_admin(@_text(n))) tell(2); tell(kept++);", "if is_admin(@_text(n)) { tell(2) }; tell(kept); kept++"),
    ("fresh_absent", "if (@_object(n) != NULL) tell(2); tell(kept++);", "if @_object(n) != nil { tell(2) }; tell(kept); kept++"),
    ("fresh_position", "kept += @(n); fill(input, kept, 99 - kept);", "kept += @(n); os.Stdin.Read(input[kept:])"),
    ("fresh_reset", "kept += n; if (@(n) > 3) { tell(1); kept = 0; } fill(input, kept, 99 - kept);", "kept += n; if @(n) > 3 { tell(1); kept = 0 }; os.Stdin.Read(input[kept:])"),
    ("fresh_statistic", "if (@(n) > 3) { tell(1); kept++; }", "if @(n) > 3 { tell(1); kept++ }"),
    ("fresh_answer", "int now = usual; if (@(n) > 3) { tell(1); now = 1; } tell(now);", "now := usual; if @(n) > 3 { tell(1); now = 1 }; tell(now)"),
    ("fresh_reload", "kept += n; if (@(n) > 3) tell(kept); else tell(usual); tell(kept);", "kept += n; if @(n) > 3 { tell(kept) } else { tell(usual) }; tell(kept)"),
    ("fresh_exit", "if (@(n) > 3) break; tell(kept++);", "if @(n) > 3 { break }; tell(kept); kept++"),
    ("fresh_search", "int now = 0; for (int i = 0; i < n; i++) if (@(i) > 3) { tell(1); now = 1; } tell(now);", "now := 0; for i := 0; i < n; i++ { if @(i) > 3 { tell(1); now = 1 } }; tell(now)"),
];

/// Generates the old and the new source of a program with all `cases`. `compare` returns the functions that it reports
/// as old state, which must be the stale ones. `head` is the program, and `each` the text for one case.
pub fn lists_the_stale(
    label: &str,
    cases: &[(&str, &str, &str)],
    [head, each]: [&str; 2],
    body: impl Fn(&str, &str) -> String,
    compare: impl FnOnce([String; 2]) -> String,
) {
    let calls: Vec<_> = cases.iter().map(|(name, ..)| format!("serve_{name}(2, peer);")).collect();
    let loops: String =
        cases.iter().map(|(name, c, go)| each.replace("BODY", &body(c, go)).replace('@', name)).collect();
    let source = head.replace("LOOPS", &loops).replace("CALLS", &calls.concat());
    let listed = compare(["15", "7"].map(|mask| source.replace("MASK", mask)));
    let wrong: Vec<_> = cases
        .iter()
        .map(|(name, ..)| *name)
        .filter(|name| listed.contains(name) != name.starts_with("stale"))
        .collect();
    assert!(wrong.is_empty(), "{label}: {wrong:?}");
}

/// Replaces each pair of `words` in turn.
pub fn translate(body: &str, words: &[(&str, &str)]) -> String {
    words.iter().fold(body.to_owned(), |text, (from, to)| text.replace(from, to))
}
