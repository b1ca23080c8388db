//! Reads control files with one paragraph, such as `.dsc` and `.buildinfo` (deb822(5)).

use deb822_fast::Paragraph;

/// The paragraph of a file. A signature around it is skipped, not verified.
pub fn parse(bytes: &[u8]) -> Result<Paragraph, String> {
    let text = suture_text::decoded(bytes).map_err(|error| error.to_string())?;
    let mut lines = text.lines().map(str::trim_end).skip_while(|line| line.is_empty()).peekable();
    if lines.next_if_eq(&"-----BEGIN PGP SIGNED MESSAGE-----").is_some() {
        lines.find(|line| line.is_empty());
    }
    let body =
        lines.take_while(|line| *line != "-----BEGIN PGP SIGNATURE-----").filter(|line| !line.is_empty());
    (body.collect::<Vec<_>>().join("\n") + "\n")
        .parse()
        .map_err(|error| format!("it is not a Debian control file ({error})"))
}

/// Whether a text has the form of deb-version(7).
pub fn is_version(text: &str) -> bool {
    let upstream = text.split_once(':').map_or(text, |(_, upstream)| upstream);
    upstream.starts_with(|first: char| first.is_ascii_alphanumeric()) && consists_of(text, ".+-:~")
}

/// Whether a text has the form of a package's name.
pub fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric()) && consists_of(text, ".+-")
}

/// Whether a text has only letters, digits and these signs.
pub fn consists_of(text: &str, signs: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}
