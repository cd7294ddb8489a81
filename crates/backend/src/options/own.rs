//! Carries a store's own options through code that does not know their type.

use std::any::Any;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The options that only one store has.
pub trait StoreOptions: Any + Debug + Clone + Eq + Hash + Send + Sync {
    const DEFAULT: &'static Self;
}

/// The [`StoreOptions`] of one store. Defaults are not stored, so a URL that spells out a default value compares equal to a URL that omits it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Own(Option<Arc<dyn Erased>>);

impl Own {
    pub fn new<T: StoreOptions>(options: T) -> Self {
        match options == *T::DEFAULT {
            true => Self(None),
            false => Self(Some(Arc::new(options))),
        }
    }

    /// The defaults, unless options of this type are stored.
    pub fn get<T: StoreOptions>(&self) -> &T {
        let stored = self
            .0
            .as_deref()
            .and_then(|options| (options as &dyn Any).downcast_ref());
        stored.unwrap_or(T::DEFAULT)
    }

    pub fn change<T: StoreOptions, R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        let mut options = self.get::<T>().clone();
        let result = change(&mut options);
        *self = Self::new(options);
        result
    }
}

/// `Eq` and `Hash` for a trait object.
trait Erased: Any + Debug + Send + Sync {
    fn equals(&self, other: &dyn Any) -> bool;
    fn hash_into(&self, state: &mut dyn Hasher);
}

impl<T: StoreOptions> Erased for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref::<T>() == Some(self)
    }

    fn hash_into(&self, mut state: &mut dyn Hasher) {
        self.hash(&mut state);
    }
}

impl PartialEq for dyn Erased {
    fn eq(&self, other: &Self) -> bool {
        self.equals(other)
    }
}

impl Eq for dyn Erased {}

impl Hash for dyn Erased {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash_into(state);
    }
}
