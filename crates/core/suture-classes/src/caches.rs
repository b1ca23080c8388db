//! The hooks for the caches of well-known libraries, which would keep results of the old code.
//!
//! A hook doesn't empty a cache. The patched code reads a *replacement* instead, which is empty at first. That needs no
//! search of the heap, and the old code finds its own entries again after a revert.

use suture_classfile::{Class, shown};
use suture_delta::jvm::Fact;

use crate::findings::Findings;
use crate::names;
use crate::versions::Versions;

/// What Suture knows about one library. Each name is relative to its `package`.
struct Model {
    package: &'static str,
    /// The beginnings of the classes that compute entries. The search for old results has bounds, so each change of one counts.
    sources: &'static [&'static str],
    /// The class and the name of each field that always has a cache. A missing entry must cost nothing but time.
    caches: &'static [[&'static str; 2]],
    /// The class and the name of a field that may have one entry, and the method that looks it up if the field is null.
    shortcuts: &'static [[&'static str; 3]],
    /// The class and the name of each field that leads only to these caches, or that is emptied before a call ends.
    harmless: &'static [[&'static str; 2]],
    /// The types whose objects outlive a call only in these caches, or in one of the `keepers`.
    contents: &'static [&'static str],
    keepers: &'static [&'static str],
    /// The class that replaces a cache which is declared as a map.
    map: &'static str,
}

const CONCURRENT_MAP: &str = "java/util/concurrent/ConcurrentHashMap";
const SOFT_MAP: &str = "org/springframework/util/ConcurrentReferenceHashMap";
const LRU_MAP: &str = "com/fasterxml/jackson/databind/util/LRUMap";
/// Its initial and its largest size. Jackson's defaults are at most this.
const LRU_SIZES: [i16; 2] = [64, 4000];

/// Spring's caches of annotations are left out, because proxies are made from their entries at startup. So are Tomcat's
/// pools, to which old objects return after the switch.
const MODELS: [Model; 4] = [
    Model {
        package: "com/fasterxml/jackson/databind/",
        sources: &[""],
        caches: &[
            ["ObjectMapper", "_rootDeserializers"],
            ["ObjectReader", "_rootDeserializers"],
            ["deser/DeserializerCache", "_cachedDeserializers"],
            ["ser/SerializerCache", "_sharedMap"],
            ["ser/SerializerCache", "_readOnlyMap"],
        ],
        shortcuts: &[
            ["ObjectReader", "_rootDeserializer", "_findRootDeserializer"],
            ["ObjectWriter$Prefetch", "valueSerializer", "serialize"],
        ],
        harmless: &[
            ["DeserializationContext", "_cache"],
            ["SerializerProvider", "_serializerCache"],
            ["SerializerProvider", "_knownSerializers"],
            ["deser/DeserializerCache", "_incompleteDeserializers"],
        ],
        contents: &[
            "BeanDescription",
            "deser/AbstractDeserializer",
            "deser/BeanDeserializerBase",
            "deser/BeanDeserializerBuilder",
            "deser/SettableAnyProperty",
            "deser/SettableBeanProperty",
            "deser/impl/BeanPropertyMap",
            "deser/impl/CreatorCollector",
            "deser/impl/PropertyBasedCreator",
            "deser/std/ContainerDeserializerBase",
            "introspect/POJOPropertiesCollector",
            "introspect/POJOPropertyBuilder",
            "jsontype/impl/TypeDeserializerBase",
            "ser/BeanPropertyWriter",
            "ser/BeanSerializerBuilder",
            "ser/std/BeanSerializerBase",
        ],
        keepers: &["MappingIterator", "SequenceWriter"],
        map: CONCURRENT_MAP,
    },
    Model {
        package: "org/apache/catalina/webresources/",
        sources: &[""],
        caches: &[["Cache", "resourceCache"], ["Cache", "size"]],
        shortcuts: &[],
        harmless: &[],
        contents: &["CachedResource"],
        keepers: &[],
        map: CONCURRENT_MAP,
    },
    Model {
        package: "org/springframework/beans/",
        sources: &[
            "CachedIntrospectionResults",
            "GenericTypeAwarePropertyDescriptor",
            "PropertyDescriptorUtils",
        ],
        caches: &[
            ["CachedIntrospectionResults", "strongClassCache"],
            ["CachedIntrospectionResults", "softClassCache"],
        ],
        shortcuts: &[],
        harmless: &[],
        contents: &["CachedIntrospectionResults", "GenericTypeAwarePropertyDescriptor", "PropertyMatches"],
        keepers: &["BeanWrapperImpl"],
        map: SOFT_MAP,
    },
    Model {
        package: "org/springframework/util/",
        sources: &["AntPathMatcher"],
        caches: &[["AntPathMatcher", "tokenizedPatternCache"], ["AntPathMatcher", "stringMatcherCache"]],
        shortcuts: &[],
        harmless: &[],
        contents: &["AntPathMatcher$AntPathStringMatcher"],
        keepers: &[],
        map: SOFT_MAP,
    },
];

/// A cache of a jar, and the constructor call that makes its replacement.
pub(crate) struct Cache {
    pub(crate) owner: String,
    pub(crate) field: &'static str,
    pub(crate) descriptor: String,
    pub(crate) replacement: String,
    pub(crate) arguments: &'static [i16],
}

/// A model that fits a jar.
pub(crate) struct Hook {
    model: &'static Model,
    pub(crate) caches: Vec<Cache>,
    /// Whether the fix may change what the caches hold.
    is_needed: bool,
}

impl Hook {
    /// The hooks whose fields both jars have, with known types.
    pub(crate) fn all(versions: &Versions<'_>) -> Vec<Self> {
        MODELS.iter().filter_map(|model| Self::of(model, versions)).collect()
    }

    fn of(model: &'static Model, versions: &Versions<'_>) -> Option<Self> {
        let declared = |class: &str, field: &str| {
            let class = format!("{}{class}", model.package);
            let found = versions.old.get(&class)?.fields.iter().find(|own| own.name == field)?;
            let fixed = versions.new.get(&class)?;
            fixed.field(field, &found.descriptor).map(|_| (fixed, found.descriptor.clone()))
        };
        for [class, field, method] in model.shortcuts {
            declared(class, field)?.0.methods.iter().find(|own| own.name == *method)?;
        }
        let cache = |&[class, field]: &[&'static str; 2]| {
            let (owner, descriptor) = declared(class, field)?;
            let (replacement, arguments): (_, &[i16]) =
                match descriptor.strip_prefix('L')?.strip_suffix(';')? {
                    "java/util/Map" | "java/util/concurrent/ConcurrentMap" => (model.map, &[]),
                    LRU_MAP | "com/fasterxml/jackson/databind/util/LookupCache" => (LRU_MAP, &LRU_SIZES),
                    own @ (CONCURRENT_MAP
                    | "java/util/HashMap"
                    | "java/util/concurrent/atomic/AtomicLong"
                    | "java/util/concurrent/atomic/AtomicReference") => (own, &[]),
                    _ => return None,
                };
            let (owner, replacement) = (owner.name.clone(), replacement.to_owned());
            Some(Cache { owner, field, descriptor, replacement, arguments })
        };
        let is_source = |class: &Class| {
            let relative = class.name.strip_prefix(model.package);
            relative.is_some_and(|name| model.sources.iter().any(|start| name.starts_with(start)))
        };
        let is_needed = versions.changed_pairs().any(|(class, _)| is_source(class));
        Some(Self { model, caches: model.caches.iter().map(cache).collect::<Option<_>>()?, is_needed })
    }

    fn is(&self, class: &str, relative: &str) -> bool {
        class.strip_prefix(self.model.package) == Some(relative)
    }

    /// The position of a field among the caches.
    pub(crate) fn cache(&self, class: &str, field: &str) -> Option<usize> {
        self.caches.iter().position(|own| own.owner == class && own.field == field)
    }

    /// Whether a method must read a field as null.
    pub(crate) fn is_shortcut(&self, class: &str, field: &str, method: &str) -> bool {
        self.model.shortcuts.iter().any(|own| self.is(class, own[0]) && own[1..] == [field, method])
    }

    /// Whether the patched code never reaches a result that the old code of the class `maker` has stored in this place.
    pub(crate) fn covers(
        &self,
        versions: &Versions<'_>,
        maker: &str,
        holder: &Fact,
        field: Option<[&str; 2]>,
    ) -> bool {
        let is_hooked = |[class, field]: [&str; 2]| {
            self.cache(class, field).is_some()
                || self.model.harmless.iter().any(|own| self.is(class, own[0]) && own[1] == field)
                || self.model.shortcuts.iter().any(|own| self.is(class, own[0]) && own[1] == field)
        };
        let extends = |class: &str, is_meant: &dyn Fn(&str) -> bool| {
            versions.lineage(&versions.old, class).iter().any(|(own, _)| is_meant(own))
        };
        let is_content =
            |class: &str| extends(class, &|own| self.model.contents.iter().any(|one| self.is(own, one)));
        // An entry may return a variant of itself, which is declared with a wider type.
        let is_variant =
            |class: &str| field.is_none() && is_content(maker) && extends(maker, &|own| own == class);
        field.is_some_and(is_hooked)
            || matches!(holder, Fact::Objects(class) if is_content(class) || is_variant(class))
    }

    /// Uses the hook for the results of a changed method. Only the keepers can still have old ones.
    pub(crate) fn take(&mut self, [class, method]: [&str; 2], findings: &mut Findings<'_>) {
        self.is_needed = true;
        let symbol = names::member(class, method);
        for keeper in self.model.keepers.iter().map(|own| format!("{}{own}", self.model.package)) {
            let why = format!("sets up what objects of {} use", names::class(&keeper));
            findings.expose_if(vec![Fact::Initialised(shown(class)), Fact::Objects(keeper)], &symbol, &why);
        }
    }

    /// Drops the hooks that the fix doesn't need, and notes the others in the report.
    pub(crate) fn keep_needed(all: &mut Vec<Self>, findings: &mut Findings<'_>) {
        all.retain(|hook| hook.is_needed);
        for library in all.iter().map(|hook| names::class(hook.model.package.trim_end_matches('/'))) {
            findings.notes.insert(format!("the caches of {library} start empty for the patched code"));
        }
    }
}
