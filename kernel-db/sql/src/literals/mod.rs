//! Shares one plan among statements that differ only in their literals.
//!
//! Planning a short statement costs several times as much as running it. A **template** is the
//! statement with some of its literals **lifted**: replaced by parameters. A literal is lifted only
//! where its value cannot shape the plan (`places.rs`). The others stay in the template's text.
//!
//! A lookup takes two steps and parses nothing. The text without any literals finds which of them
//! are lifted, and the text without those finds the template. A text is analysed when it comes for
//! the second time, so a statement that never recurs is planned once.
//!
//! A template reports no errors. If it cannot be planned, or if a value does not fit, the lookup
//! gives nothing. The caller then plans the text itself, and gets the error with its position.

mod places;
mod template;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;

use kernel_sql_engine::catalog::{Catalog, NameScope};
use kernel_sql_engine::prepare::Prepared;
use kernel_sql_syntax::literals::{self, Class, Literal};
use kernel_sql_types::Value;
use template::Template;

/// The longest text of a template.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// A text in which a NUL and a letter for the class stand for some literals, and its scope.
type Key = (String, Arc<NameScope>);

/// What is known of the statements with one text apart from their literals.
enum Shape {
    /// For each literal, whether it is lifted.
    Lifted(Arc<[bool]>),
    /// They have no template at this catalogue version.
    Refused(u64),
}

/// A bounded cache of templates. `T` is the caller's form of a plan.
pub struct Templates<T> {
    shapes: LruCache<Key, Shape>,
    templates: LruCache<Key, Template<T>>,
    /// The hashes of keys that have missed once.
    missed: LruCache<u64, ()>,
    /// The buffers of the current lookup.
    key: Key,
    literals: Vec<Literal>,
}

impl<T: AsRef<Prepared>> Templates<T> {
    pub fn new(templates_max: NonZeroUsize) -> Self {
        Self {
            shapes: LruCache::new(templates_max),
            templates: LruCache::new(templates_max),
            missed: LruCache::new(templates_max),
            key: Key::default(),
            literals: Vec::new(),
        }
    }

    /// A plan that is valid in `catalog`, and the parameters with which it does what `text` does.
    /// `wrap` gets the text, the declared type oids and the plan of a new template.
    pub fn get(
        &mut self,
        (catalog, scope): (&Arc<Catalog>, &Arc<NameScope>),
        text: &str,
        wrap: impl FnOnce(&str, &[u32], Prepared) -> T,
    ) -> Option<(Arc<T>, Vec<Value>)> {
        if !literals::scan(text, &mut self.literals) {
            return None;
        }
        self.key.1 = Arc::clone(scope);
        self.set_key(text, None)?;
        match self.shapes.get(&self.key) {
            Some(Shape::Refused(version)) if *version == catalog.version => return None,
            Some(Shape::Lifted(lifted)) => {
                if lifted.contains(&false) {
                    let lifted = Arc::clone(lifted);
                    self.set_key(text, Some(&lifted))?;
                }
                if let Some(template) = self.templates.get_mut(&self.key)
                    && template.revalidate(catalog)
                {
                    return template.bind(text, &self.literals);
                }
            }
            Some(Shape::Refused(_)) | None => {}
        }
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&self.key);
        if self.missed.pop(&hash).is_none() {
            self.missed.put(hash, ());
            return None;
        }
        self.add(&catalog.scoped(scope), text, wrap)
    }

    /// Analyses a text, and caches the result.
    #[cold]
    fn add(
        &mut self,
        catalog: &Arc<Catalog>,
        text: &str,
        wrap: impl FnOnce(&str, &[u32], Prepared) -> T,
    ) -> Option<(Arc<T>, Vec<Value>)> {
        // An error may come from these values alone, so it decides nothing about others.
        let own = kernel_sql_engine::prepare::prepare(catalog, text, &[]).ok()?;
        let template = Template::of(&own, text, &self.literals, wrap);
        self.set_key(text, None)?;
        let Some(template) = template else {
            self.shapes
                .put(self.key.clone(), Shape::Refused(catalog.version));
            return None;
        };
        let lifted = Arc::clone(template.lifted());
        self.shapes
            .put(self.key.clone(), Shape::Lifted(Arc::clone(&lifted)));
        self.set_key(text, Some(&lifted))?;
        let bound = template.bind(text, &self.literals);
        self.templates.put(self.key.clone(), template);
        bound
    }

    /// Sets the key to `text` without the `lifted` literals, or without all. None if it is too long.
    fn set_key(&mut self, text: &str, lifted: Option<&[bool]>) -> Option<()> {
        let key = &mut self.key.0;
        key.clear();
        literals::rewrite(text, &self.literals, key, |index, class, key| {
            let is_lifted = lifted.is_none_or(|lifted| lifted.get(index) == Some(&true));
            if is_lifted {
                key.push_str(match class {
                    Class::Int4(_) => "\0i",
                    Class::Int8(_) => "\0l",
                    Class::Numeric => "\0n",
                    Class::String => "\0s",
                });
            }
            is_lifted
        });
        if key.len() > TEXT_BYTES_MAX {
            *key = String::new();
            return None;
        }
        Some(())
    }
}
