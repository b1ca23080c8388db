//! temp
use std::collections::BTreeMap;
use suture_sim::*;
fn main() {
    let a: Vec<u64> = std::env::args().skip(1).filter_map(|a| a.parse().ok()).collect();
    if a.len() == 1 {
        let s = Scenario::of_seed(a[0]);
        let s = s.shrink().unwrap_or(s);
        let r = s.explain();
        println!("{s}");
        for l in &r.story { println!("{:7.1} {}", l.at.as_secs_f64(), l.text); }
        println!("{:?}", r.end);
        return;
    }
    let mut m: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    let (mut t, mut st) = (0, 0);
    for seed in a[0]..a[1] {
        let r = Scenario::of_seed(seed).run();
        t += r.time.as_secs(); st += r.steps;
        let k = match &r.end { End::Refused(_) => "refused".into(), End::Broken(v) => v.to_string().chars().filter(|c| !c.is_ascii_digit()).take(110).collect(), e => format!("{e:?} {}", r.has_activated) };
        m.entry(k).or_default().push(seed);
    }
    for (k, v) in m { println!("{:6} {k} {:?}", v.len(), &v[..v.len().min(5)]); }
    println!("{t} s, {st} steps");
}
