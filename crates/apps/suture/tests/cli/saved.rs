//! Encodes a text as editors on other systems save it.

/// The name of each way, and the bytes of the file.
pub(crate) fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = text.replace('\n', "\r\n");
    let wide = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        format!("\u{feff}{windows}").encode_utf16().flat_map(bytes).collect()
    };
    vec![
        ("a mark", format!("\u{feff}{text}").into_bytes()),
        ("CR LF", windows.clone().into_bytes()),
        ("a mark and CR LF", format!("\u{feff}{windows}").into_bytes()),
        ("UTF-16", wide(u16::to_le_bytes)),
        ("big-endian UTF-16", wide(u16::to_be_bytes)),
    ]
}
