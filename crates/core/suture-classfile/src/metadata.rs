//! Spells out the attributes that reflection and the module system read, apart from annotations.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::annotations;
use crate::attribute::Attribute;
use crate::bytes::{Error, Reader};
use crate::file::ClassFile;

impl ClassFile {
    /// The metadata among the attributes of this class or of one of its members, by a phrase such as `generic types`.
    pub fn metadata(&self, attributes: &[Attribute]) -> Result<BTreeMap<&'static str, Vec<String>>, Error> {
        let (pool, mut all) = (&self.pool, BTreeMap::new());
        for attribute in attributes {
            let reader = &mut Reader(&attribute.content);
            let (kind, texts) = match pool.text(attribute.name)? {
                "Signature" => ("generic types", alloc::vec![pool.text(reader.u16()?)?.into()]),
                "PermittedSubclasses" => {
                    ("permitted subclasses", reader.list(|reader| pool.class(reader.u16()?))?)
                }
                "MethodParameters" => {
                    let names = (0..reader.u8()?)
                        .map(|_| Ok(pool.text((reader.u32()? >> 16) as u16).unwrap_or_default().into()));
                    ("parameter names", names.collect::<Result<_, Error>>()?)
                }
                "Record" => {
                    let component = |reader: &mut Reader<'_>| {
                        let (name, descriptor) = (pool.text(reader.u16()?)?, pool.text(reader.u16()?)?);
                        Ok(format!(
                            "{name} {descriptor} {:?}",
                            annotations::of(&Attribute::read_all(reader)?, pool)?
                        ))
                    };
                    ("record components", reader.list(component)?)
                }
                _ => continue,
            };
            all.insert(kind, texts);
        }
        Ok(all)
    }

    /// The directives of a `module-info.class`, without version numbers.
    pub fn module_directives(&self) -> Result<BTreeSet<String>, Error> {
        let reader =
            &mut Attribute::find(&self.attributes, &self.pool, "Module").ok_or(Error("it is no module"))?;
        let name = |reader: &mut Reader<'_>| self.pool.name(reader.u16()?);
        let versioned = |reader: &mut Reader<'_>| Ok(format!("{} {}", name(reader)?, reader.u32()? >> 16));
        let mut all = BTreeSet::from([versioned(reader)?]);
        all.extend(reader.list(versioned)?);
        for word in ["exports", "opens"] {
            all.extend(reader.list(|reader| {
                Ok(format!("{word} {} {} {:?}", name(reader)?, reader.u16()?, reader.list(name)?))
            })?);
        }
        all.extend(reader.list(|reader| Ok(format!("uses {}", name(reader)?)))?);
        all.extend(reader.list(|reader| Ok(format!("provides {} {:?}", name(reader)?, reader.list(name)?)))?);
        Ok(all)
    }
}
