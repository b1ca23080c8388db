//! Establishes the facts that the conditions of a patch ask about. A fact that can't be established counts as true.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::OnceCell;

use crate::jvm::{Jvm, Object};
use crate::request::{Condition, Fact, Patch};
use crate::state::STATE;

const INITIALISER: &str = "<clinit>";

/// A view of the JVM for one patch. Each part is read when it is first needed.
pub struct Facts<'f> {
    jvm: &'f Jvm,
    patch: &'f Patch,
    classes: BTreeMap<String, Vec<Object>>,
    loaders: OnceCell<Vec<Object>>,
    running: OnceCell<Option<Threads>>,
}

/// The threads in each initialiser, and in each method that a condition asks about, by its class and its name.
type Threads = BTreeMap<(String, String), Vec<Object>>;

/// The index of a condition that holds, and the objects or threads that it depends on, if they are known.
pub type Holding = (usize, Option<Vec<Object>>);

/// By the names that the JDK, CGLIB, Byte Buddy, Hibernate, Weld, Quarkus and Javassist give.
pub fn is_proxy(class: &str) -> bool {
    let is_of_jdk = class.rsplit('/').next().is_some_and(|name| name.starts_with("$Proxy"));
    is_of_jdk
        || ["CGLIB$$", "$ByteBuddy$", "$HibernateProxy", "_$$_", "_ClientProxy"]
            .iter()
            .any(|part| class.contains(part))
}

impl<'f> Facts<'f> {
    pub fn of(jvm: &'f Jvm, patch: &'f Patch) -> Result<Self, String> {
        let mut classes = BTreeMap::<_, Vec<_>>::new();
        for (class, name) in jvm.loaded(&|name| !name.is_empty())? {
            classes.entry(name).or_default().push(class);
        }
        Ok(Self { jvm, patch, classes, loaders: OnceCell::new(), running: OnceCell::new() })
    }

    /// The chosen conditions that hold. The heap is searched once at most, and only if all other facts leave a condition open.
    pub fn holding(&self, is_chosen: &dyn Fn(usize, &Condition) -> bool) -> Vec<Holding> {
        let mut all: Vec<_> = self.patch.conditions.iter().enumerate().collect();
        // The other checks may load classes.
        all.sort_by_key(|(_, condition)| condition.unloaded().is_some());
        let open: Vec<_> = all
            .into_iter()
            .filter(|(index, condition)| {
                is_chosen(*index, condition) && condition.facts.iter().all(|fact| self.may_hold(fact))
            })
            .collect();
        let wanted: BTreeSet<_> = open.iter().filter_map(|(_, condition)| condition.objects()).collect();
        let classes: Vec<_> = wanted.into_iter().flat_map(|class| self.instantiable(class)).collect();
        let found: Option<Vec<_>> = self
            .jvm
            .reachable(&classes)
            .ok()
            .map(|all| all.into_iter().map(|object| (object, self.jvm.class_of(object))).collect());
        let with_objects = open.into_iter().map(|(index, condition)| {
            let objects = condition.objects().zip(found.as_ref()).map(|(name, found)| {
                found
                    .iter()
                    .filter(|(_, class)| self.extends(*class, name))
                    .map(|(object, _)| *object)
                    .collect()
            });
            let threads = || condition.in_loop().and_then(|(class, method)| self.threads_in(class, method));
            (index, objects.or_else(|| threads().map(<[Object]>::to_vec)))
        });
        with_objects.filter(|(_, objects)| !objects.as_ref().is_some_and(Vec::is_empty)).collect()
    }

    fn may_hold(&self, fact: &Fact) -> bool {
        let jvm = self.jvm;
        match fact {
            Fact::Initialised(name) => self.named(name).any(|class| self.has_begun(name, class)),
            Fact::Objects(name) => {
                self.classes.contains_key(name) && self.instantiable(name).next().is_some()
            }
            Fact::Running(class, method) => {
                self.classes.contains_key(class) && self.is_running(class, method)
            }
            Fact::Proxy(name) => {
                self.classes.contains_key(name) && self.subtypes(name).any(|(name, _)| is_proxy(name))
            }
            Fact::NamedModule => self.loaders().any(|loader| {
                self.patch.hosts.iter().find_map(|host| {
                    if self.patch.reshapes(&host.name) {
                        Some(jvm.has_named_module(loader, &host.name))
                    } else {
                        jvm.load(loader, &host.name).ok().map(|class| jvm.is_in_named_module(class))
                    }
                }) == Some(true)
            }),
            Fact::SecurityManager => jvm.has_security_manager(),
            Fact::ReflectionForbidden => jvm.forbids_reflection(),
            Fact::Loaded(name) => {
                let is_reshaped = STATE.with(|state| state.lasting.iter().any(|patch| patch.reshapes(name)));
                !is_reshaped
                    && (self.classes.contains_key(name)
                        || self.loaders().any(|loader| jvm.find_loaded(loader, name).is_some()))
            }
            Fact::JavaBefore(version) => jvm.java_version() < *version,
            Fact::LacksClass(name) => self.loaders().any(|loader| {
                jvm.load(loader, name).is_err_and(|why| why.starts_with("java.lang.ClassNotFoundException"))
            }),
            // A class that can't be linked fails with the fixed jar too.
            Fact::LacksMember(class, name, descriptor) => self.loaders().any(|loader| {
                jvm.load(loader, class).and_then(|class| jvm.has_member(class, name, descriptor)) == Ok(false)
            }),
            Fact::OtherLoader(class) => self.loaders().any(|loader| {
                jvm.load(loader, class).is_ok_and(|class| !jvm.is_same(jvm.loader(class), loader))
            }),
            Fact::Reflected(name) => {
                let is_listed = self.named(name).any(|class| jvm.has_listed_fields(class));
                STATE.with(|state| {
                    state.reflected.extend(is_listed.then(|| name.clone()));
                    state.reflected.contains(name)
                })
            }
            Fact::OfOtherPatches => false,
            // The caller chooses the conditions of a revert.
            Fact::Reverting | Fact::Unknown => true,
        }
    }

    /// Waits for each thread that is loading a host with another shape, so that it counts as loaded afterwards.
    pub fn await_loads(&self) {
        for name in self.patch.conditions.iter().filter_map(Condition::unloaded) {
            self.loaders().for_each(|loader| self.jvm.await_load(loader, name));
        }
    }

    fn named(&self, name: &str) -> impl Iterator<Item = Object> {
        self.classes.get(name).into_iter().flatten().copied()
    }

    fn extends(&self, class: Object, name: &str) -> bool {
        self.named(name).any(|supertype| self.jvm.extends(class, supertype))
    }

    fn subtypes(&self, supertype: &str) -> impl Iterator<Item = (&String, Object)> {
        let all =
            self.classes.iter().flat_map(|(name, classes)| classes.iter().map(move |class| (name, *class)));
        all.filter(move |(_, class)| self.extends(*class, supertype))
    }

    fn instantiable(&self, supertype: &str) -> impl Iterator<Item = Object> {
        self.subtypes(supertype).filter(|(name, class)| self.has_begun(name, *class)).map(|(_, class)| class)
    }

    /// An initialiser may end between the first two questions.
    fn has_begun(&self, name: &str, class: Object) -> bool {
        let jvm = self.jvm;
        jvm.is_initialised(class)
            || jvm.is_linked(class) && (self.is_running(name, INITIALISER) || jvm.is_initialised(class))
    }

    fn is_running(&self, class: &str, method: &str) -> bool {
        self.threads_in(class, method).is_none_or(|threads| !threads.is_empty())
    }

    /// `None` if the stacks can't be read.
    fn threads_in(&self, class: &str, method: &str) -> Option<&[Object]> {
        let all = self.running.get_or_init(|| self.threads()).as_ref()?;
        Some(all.get(&(class.into(), method.into())).map_or(&[], Vec::as_slice))
    }

    fn threads(&self) -> Option<Threads> {
        let facts = self.patch.conditions.iter().flat_map(|condition| &condition.facts);
        let asked: BTreeSet<_> = facts.filter_map(Fact::running).collect();
        let (mut all, mut names, mut is_whole) = (Threads::new(), BTreeMap::new(), true);
        let mut name_if_asked = |method| {
            let (class, name, _) = self.jvm.method(method).inspect_err(|_| is_whole = false).ok()?;
            (name == INITIALISER || asked.contains(&(&class[..], &name[..]))).then_some((class, name))
        };
        let read = self.jvm.stacks(&mut |thread, methods| {
            let mut is_kept = false;
            for name in
                methods.filter_map(|own| names.entry(own).or_insert_with(|| name_if_asked(own)).clone())
            {
                all.entry(name).or_default().push(thread);
                is_kept = true;
            }
            is_kept
        });
        (read.is_ok() && is_whole).then_some(all)
    }

    /// The loaders of the hosts. If none is loaded yet, the loaders that have the file of one.
    fn loaders(&self) -> impl Iterator<Item = Object> {
        let (jvm, hosts) = (self.jvm, &self.patch.hosts);
        let distinct = |loaders: &mut dyn Iterator<Item = Object>| {
            let by_hash: BTreeMap<_, _> =
                loaders.filter(|loader| !loader.is_null()).map(|loader| (jvm.hash(loader), loader)).collect();
            Vec::from_iter(by_hash.into_values())
        };
        let find = || {
            let mut loaders = distinct(
                &mut hosts.iter().flat_map(|host| self.named(&host.name)).map(|class| jvm.loader(class)),
            );
            if let ([], Some(host)) = (&loaders[..], hosts.first()) {
                loaders = distinct(
                    &mut self
                        .classes
                        .values()
                        .flatten()
                        .map(|class| jvm.loader(*class))
                        .chain(jvm.system_loader()),
                );
                loaders.retain(|loader| jvm.has_file(*loader, &host.name));
            }
            loaders
        };
        self.loaders.get_or_init(find).iter().copied()
    }
}
