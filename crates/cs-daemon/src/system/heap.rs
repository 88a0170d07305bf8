//! Gives unused memory back to the system.

/// The allocator of glibc keeps all free pages below the last one in use (malloc_trim(3)).
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "no safe wrapper has this call")]
pub(crate) fn trim_heap() {
    // SAFETY: glibc declares it so. It is thread-safe, and takes any argument.
    unsafe extern "C" {
        safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    malloc_trim(0);
}

/// With musl, `cosync` uses mimalloc. That frees pages only while a thread allocates, which an idle node hardly does.
#[cfg(all(target_os = "linux", target_env = "musl"))]
pub(crate) fn trim_heap() {
    mimalloc::collect(true);
}

/// Other allocators are left to themselves.
#[cfg(not(all(target_os = "linux", any(target_env = "gnu", target_env = "musl"))))]
pub(crate) fn trim_heap() {}
