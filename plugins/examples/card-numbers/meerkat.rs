//! All that this plugin needs of the server's C interface. Copy it, and add what yours needs.

use std::ffi::{CStr, CString, c_char, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook};
use std::ptr::{null, null_mut};

#[allow(warnings)]
mod c {
    include!("bindings.rs");
}

/// The type that implements `Plugin`.
type This = crate::CardNumbers;

pub trait Plugin {
    const NAME: &'static str;
    const VERSION: &'static str;
    const SUMMARY: &'static str;
    const LICENSE: &'static str;
    /// The name, default and description of each setting. All are texts.
    const SETTINGS: &'static [(&'static str, &'static str, &'static str)];

    /// For each message of a client. Several workers call it at once, and it must not block.
    fn on_message(message: &Message) -> Verdict;
}

pub enum Verdict {
    Pass,
    Refuse(String),
}

/// Plugins only borrow it, so it can't outlive the pointers in it.
pub struct Message {
    instance: *mut c::mk_inst,
    event: *mut c::mk_ev_stanza,
}

impl Message {
    pub fn body(&self) -> String {
        unsafe {
            let root = c::mk_stanza_elem((*self.event).stanza);
            owned(c::mk_elem_child_text(root, c"body".as_ptr(), null()))
        }
    }

    pub fn sender(&self) -> String {
        unsafe { owned(c::mk_jid_bare((*self.event).from)) }
    }

    pub fn setting(&self, name: &str) -> String {
        let index = This::SETTINGS.iter().position(|s| s.0 == name).expect("an undeclared setting");
        unsafe {
            let value = *c::mk_inst_conf(self.instance).cast::<*const c_char>().add(index);
            value.as_ref().map_or(String::new(), |_| CStr::from_ptr(value).to_string_lossy().into_owned())
        }
    }

    /// Posts a text without waiting. The URL may be a private one, so it must come from the settings.
    pub fn post(&self, url: &str, text: &str) {
        let url = c_text(url);
        let request = c::mk_http_client_request {
            size: size_of::<c::mk_http_client_request>() as _,
            flags: c::MK_HTTP_CLIENT_ALLOW_PRIVATE,
            url: url.as_ptr(),
            content_type: c"text/plain".as_ptr(),
            body: c::mk_str { p: text.as_ptr().cast(), n: text.len() as _ },
            ..Default::default()
        };
        unsafe {
            let service = c::mk_service_get(self.instance, c"http-client".as_ptr(), 1, &mut null_mut());
            let service = service.cast::<c::mk_http_client_svc>().as_ref();
            let send = service.and_then(|s| s.send).expect("the HTTP client is not running");
            send(self.instance, &request, Some(on_response), null_mut());
        }
    }
}

fn c_text(text: &str) -> CString {
    CString::new(text.replace('\0', " ")).unwrap_or_default()
}

/// For the descriptor. The server never unloads a plugin's code, nor this.
fn lasting(text: &str) -> *const c_char {
    c_text(text).into_raw()
}

unsafe fn owned(text: c::mk_str) -> String {
    if text.n == 0 {
        return String::new();
    }
    String::from_utf8_lossy(unsafe { std::slice::from_raw_parts(text.p.cast(), text.n as _) }).into_owned()
}

unsafe fn warn(instance: *mut c::mk_inst, text: &str, reason: &str) {
    let (text, reason) = (c_text(text), c_text(reason));
    unsafe { c::mk_log(instance, c::MK_WARN, text.as_ptr(), c"reason=%s".as_ptr(), reason.as_ptr()) }
}

unsafe extern "C" fn on_response(
    i: *mut c::mk_inst,
    response: *const c::mk_http_client_response,
    _: *mut c_void,
) {
    let c::mk_http_client_response { error, status, .. } = unsafe { *response };
    if error != 0 || status >= 300 {
        unsafe { warn(i, "the web service has not accepted a request", &format!("status {status}")) }
    }
}

/// A panic that reached the server would end it. The message is refused instead, since nobody has checked it.
unsafe extern "C" fn on_message(instance: *mut c::mk_inst, event: *mut c::mk_ev_stanza) -> c::mk_verdict {
    let (error, text) =
        match catch_unwind(AssertUnwindSafe(|| This::on_message(&Message { instance, event }))) {
            Ok(Verdict::Pass) => return c::MK_NEXT,
            Ok(Verdict::Refuse(text)) => (c::MK_ERR_POLICY_VIOLATION, text),
            Err(_) => (c::MK_ERR_INTERNAL_SERVER_ERROR, "The message could not be checked.".into()),
        };
    let text = c_text(&text);
    unsafe { c::mk_ev_refuse(event, error as _, text.as_ptr()) }
}

/// As mk_on_stanza_in does in C. GUARD comes before the archive, so a refused message is stored nowhere.
unsafe extern "C" fn start(instance: *mut c::mk_inst) -> i32 {
    let handler: c::mk_stanza_in_fn = Some(on_message);
    let (hook, priority) = (c::MK_HOOK_stanza_in as _, c::MK_PRIO_GUARD as _);
    unsafe {
        c::mk_hook_add(instance, hook, priority, c::MK_M_MESSAGE, std::mem::transmute(handler), c::MK_INLINE)
    }
}

/// The server stores the settings in an array of pointers.
fn schema() -> c::mk_conf_schema {
    let items = This::SETTINGS.iter().enumerate().map(|(index, (name, default, doc))| c::mk_conf_item {
        key: lasting(name),
        type_: c::MK_CONF_STRING as _,
        flags: c::MK_CONF_RELOAD as _,
        offset: (index * size_of::<*const c_char>()) as _,
        dflt: lasting(default),
        doc: lasting(doc),
        ..Default::default()
    });
    c::mk_conf_schema {
        size: size_of::<c::mk_conf_schema>() as _,
        item_size: size_of::<c::mk_conf_item>() as _,
        struct_size: (This::SETTINGS.len() * size_of::<*const c_char>()) as _,
        items: items.chain([Default::default()]).collect::<Vec<_>>().leak().as_ptr(),
    }
}

/// As MK_PLUGIN does in C.
#[unsafe(no_mangle)]
extern "C" fn mk_plugin_entry(_core_abi: u32) -> *const c::mk_plugin {
    // Each plugin has its own standard library, and so its own hook.
    let text = format!("the plugin {} has panicked", This::NAME);
    set_hook(Box::new(move |panic| unsafe { warn(null_mut(), &text, &panic.to_string()) }));
    Box::leak(Box::new(c::mk_plugin {
        magic: c::MK_PLUGIN_MAGIC,
        abi_major: c::MK_ABI_MAJOR as _,
        abi_minor: c::MK_ABI_TARGET as _,
        size: size_of::<c::mk_plugin>() as _,
        flags: c::MK_PLUGIN_PER_TYPE,
        build: c::MK_ABI_BUILD.as_ptr().cast(),
        name: lasting(This::NAME),
        version: lasting(This::VERSION),
        summary: lasting(This::SUMMARY),
        license: lasting(This::LICENSE),
        needs: vec![c::MK_HTTP_CLIENT.as_ptr().cast(), null()].leak().as_ptr(),
        conf: Box::leak(Box::new(schema())),
        start: Some(start),
        ..Default::default()
    }))
}
