//! Quotes arguments for a shell. Braces were left as they were.

pub struct Service;

impl Service {
    pub fn start() -> Self {
        Self
    }

    pub fn serve(&mut self, number: u64) {
        let word = format!("job {number}");
        assert_eq!(shlex::split(&shlex::quote(&word)), Some(vec![word]));
    }
}

pub fn probe() -> String {
    shlex::quote(std::hint::black_box("{a,b}")).into_owned()
}
