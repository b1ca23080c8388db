//! A package of any distribution.

/// A version of a package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Package {
    /// Its name.
    pub name: String,
    /// Name of the source package that it is built from.
    pub source: String,
    /// Version of the source package.
    pub version: String,
    /// Version of the package itself. It differs for a rebuild, and for packages with numbers of their own.
    pub binary_version: String,
}
