//! A thin layer over Node-API for the functions that run for each lock: a small one costs about a third of a `#[napi]` function.
//! Arguments are not checked: one of the wrong type reads as 0, false or `None`.

use super::failure::Failure;
use super::guard;
use ipc_mutex_core::error::Error;
use ipc_mutex_core::ids::Token;
use napi::bindgen_prelude::ToNapiValue;
use napi::{Env, JsError, Status, sys};
use std::ptr;
use std::sync::Arc;

/// A raw function: its name and its entry point.
pub type Export = (
    &'static str,
    unsafe extern "C" fn(sys::napi_env, sys::napi_callback_info) -> sys::napi_value,
);

/// A JavaScript value of the running call. `null()` stands for `undefined` as a return value.
pub type Value = sys::napi_value;

/// The environment of the running call. Only valid until that call returns.
#[derive(Clone, Copy)]
pub struct Js {
    pub env: sys::napi_env,
}

impl From<Env> for Js {
    fn from(env: Env) -> Self {
        Self { env: env.raw() }
    }
}

/// Declares the entry point of a function with a fixed number of arguments.
macro_rules! entry {
    ($(#[$doc:meta])* $name:ident $(<$param:ident: $bound:ident>)? ($count:literal) |$js:ident, $args:ident| $body:expr) => {
        $(#[$doc])*
        pub unsafe extern "C" fn $name $(<$param: $bound>)? (env: napi::sys::napi_env, info: napi::sys::napi_callback_info) -> napi::sys::napi_value {
            let body = |$js: $crate::binding::raw::Js, $args: [$crate::binding::raw::Value; $count]| $body;
            // SAFETY: Node-API calls this with the environment and the information of the running call.
            unsafe { $crate::binding::raw::call::<$count>(env, info, body) }
        }
    };
}
pub(super) use entry;

/// Runs the body of a function; a panic becomes a JavaScript error, because it must not take the process down.
///
/// # Safety
/// `env` and `info` are those of the running call.
pub unsafe fn call<const COUNT: usize>(
    env: sys::napi_env,
    info: sys::napi_callback_info,
    body: impl FnOnce(Js, [Value; COUNT]) -> Value,
) -> Value {
    let js = Js { env };
    let mut arguments = [ptr::null_mut(); COUNT];
    let mut count = COUNT;
    // SAFETY: the array has room for `count` values; Node-API fills up missing ones with undefined.
    unsafe {
        sys::napi_get_cb_info(
            env,
            info,
            &mut count,
            arguments.as_mut_ptr(),
            ptr::null_mut(),
            ptr::null_mut(),
        );
    }
    guard::run(|| body(js, arguments)).unwrap_or_else(|error| {
        // SAFETY: the environment of the running call.
        unsafe { JsError::from(error).throw_into(env) };
        ptr::null_mut()
    })
}

/// Puts a function on an object.
///
/// # Safety
/// `env` and `object` are those of the running call.
pub unsafe fn define(
    env: sys::napi_env,
    object: Value,
    name: &str,
    callback: unsafe extern "C" fn(sys::napi_env, sys::napi_callback_info) -> Value,
) -> napi::Result<()> {
    let mut function = ptr::null_mut();
    let label = name.as_ptr().cast();
    let length = name.len() as isize;
    // SAFETY: name and length describe one string; the handles are valid for the running call.
    let status =
        unsafe { sys::napi_create_function(env, label, length, Some(callback), ptr::null_mut(), &mut function) };
    if status != sys::Status::napi_ok {
        return Err(napi::Error::new(Status::from(status), format!("cannot create {name}")));
    }
    Js { env }.set(object, name, function);
    Ok(())
}

// SAFETY of the blocks below: `self.env` is the environment of the running call, every handle comes from it, and every
// pointer is to a local of the right type. A value of another type leaves the given default in place.
impl Js {
    pub fn u32(self, value: Value) -> u32 {
        let mut number = 0;
        unsafe { sys::napi_get_value_uint32(self.env, value, &mut number) };
        number
    }

    /// A whole number below 2^53; anything else gives 0.
    pub fn u53(self, value: Value) -> u64 {
        let mut number = 0.0;
        unsafe { sys::napi_get_value_double(self.env, value, &mut number) };
        // The conversion saturates and turns NaN into 0.
        number as u64
    }

    pub fn bool(self, value: Value) -> bool {
        let mut flag = false;
        unsafe { sys::napi_get_value_bool(self.env, value, &mut flag) };
        flag
    }

    /// A string, lone surrogates replaced; `None` for anything else.
    pub fn string(self, value: Value) -> Option<String> {
        self.read_string(value, |text| text.to_owned())
    }

    /// As [`Self::string`], for a text that threads share.
    pub fn shared_string(self, value: Value) -> Option<Arc<str>> {
        self.read_string(value, |text| text.into())
    }

    fn read_string<T>(self, value: Value, keep: fn(&str) -> T) -> Option<T> {
        let read = |buffer: *mut u8, room: usize| {
            let mut length = 0;
            let status = unsafe { sys::napi_get_value_string_utf8(self.env, value, buffer.cast(), room, &mut length) };
            (status == sys::Status::napi_ok).then_some(length)
        };
        let mut short = [0_u8; 128];
        let length = read(short.as_mut_ptr(), short.len())?;
        // The text is whole if its final NUL and one more character of four bytes would have fitted.
        if length + 5 <= short.len() {
            return Some(keep(&String::from_utf8_lossy(&short[..length])));
        }
        let mut long = vec![0_u8; read(ptr::null_mut(), 0)? + 1];
        let length = read(long.as_mut_ptr(), long.len())?;
        Some(keep(&String::from_utf8_lossy(&long[..length])))
    }

    pub fn number(self, number: f64) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_create_double(self.env, number, &mut value) };
        value
    }

    /// The quickest kind of number.
    pub fn int(self, number: i32) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_create_int32(self.env, number, &mut value) };
        value
    }

    pub fn bigint(self, number: u64) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_create_bigint_uint64(self.env, number, &mut value) };
        value
    }

    pub fn flag(self, flag: bool) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_get_boolean(self.env, flag, &mut value) };
        value
    }

    pub fn text(self, text: &str) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_create_string_utf8(self.env, text.as_ptr().cast(), text.len() as isize, &mut value) };
        value
    }

    /// A string with one character for each byte.
    pub fn latin1(self, bytes: &[u8]) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_create_string_latin1(self.env, bytes.as_ptr().cast(), bytes.len() as isize, &mut value) };
        value
    }

    /// The memory of a typed array; empty for anything else.
    ///
    /// # Safety
    /// The array's elements are of type `T`, and no other slice of the same memory is in use.
    pub unsafe fn slice<'a, T>(self, value: Value) -> &'a mut [T] {
        let (mut length, mut data) = (0, ptr::null_mut());
        // What is not asked for is not looked up.
        let (kind, buffer, offset) = (ptr::null_mut(), ptr::null_mut(), ptr::null_mut());
        unsafe {
            let status = sys::napi_get_typedarray_info(self.env, value, kind, &mut length, &mut data, buffer, offset);
            if status != sys::Status::napi_ok || data.is_null() {
                return &mut [];
            }
            std::slice::from_raw_parts_mut(data.cast::<T>(), length)
        }
    }

    /// Writes a fencing token into the `BigUint64Array` of `lib/addon/carried-token.js`. Does nothing for `undefined`.
    pub fn carry(self, cell: Value, token: Token) {
        if let Some(first) = unsafe { self.slice::<u64>(cell) }.first_mut() {
            *first = token.0;
        }
    }

    pub fn undefined(self) -> Value {
        let mut value = ptr::null_mut();
        unsafe { sys::napi_get_undefined(self.env, &mut value) };
        value
    }

    pub fn object(self, members: &[(&str, Value)]) -> Value {
        let mut object = ptr::null_mut();
        unsafe { sys::napi_create_object(self.env, &mut object) };
        for (name, value) in members {
            self.set(object, name, *value);
        }
        object
    }

    pub fn array(self, items: impl IntoIterator<Item = Value>) -> Value {
        let mut array = ptr::null_mut();
        unsafe { sys::napi_create_array(self.env, &mut array) };
        for (index, item) in items.into_iter().enumerate() {
            unsafe { sys::napi_set_element(self.env, array, index as u32, item) };
        }
        array
    }

    fn set(self, object: Value, name: &str, value: Value) {
        let key = self.text(name);
        unsafe { sys::napi_set_property(self.env, object, key, value) };
    }

    /// A [`Failure`].
    pub fn error(self, error: &Error) -> Value {
        unsafe { Failure::to_napi_value(self.env, error.into()) }.unwrap_or(ptr::null_mut())
    }
}
