//! temp
use std::collections::BTreeMap;
use suture_sim::*;
fn main() {
    let a: Vec<u64> = std::env::args().skip(1).filter_map(|a| a.parse().ok()).collect();
    let n = std::env::var("NODES").ok().map(|n| n.parse().unwrap());
    if a.len() == 1 {
        let s = Scenario::generate(a[0], n);
        let s = s.shrink().unwrap_or(s);
        let r = s.explain();
        println!("{s}");
        for l in &r.story {
            println!("{:7.1} {}", l.at.as_secs_f64(), l.text);
        }
        println!("{:?}", r.end);
        return;
    }
    let mut m: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    let (mut t, mut st) = (0, 0);
    for seed in a[0]..a[1] {
        let s = Scenario::generate(seed, n);
        if std::env::var("REAL").is_ok() && !s.has_real_agents() {
            continue;
        }
        let r = s.run();
        t += r.time.as_secs();
        st += r.steps;
        let k = match &r.end {
            End::Refused(_) => "refused".into(),
            End::Broken(v) => v.to_string().chars().filter(|c| !c.is_ascii_digit()).take(110).collect(),
            e => format!("{e:?} {}", r.has_activated),
        };
        m.entry(k).or_default().push(seed);
    }
    for (k, v) in m {
        println!("{:6} {k} {:?}", v.len(), &v[..v.len().min(5)]);
    }
    println!("{t} s, {st} steps");
}
