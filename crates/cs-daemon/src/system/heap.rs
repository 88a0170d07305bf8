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

/// The other allocators do that by themselves.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn trim_heap() {}
