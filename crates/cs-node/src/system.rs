//! The parts of the program that differ between systems.

/// The allocator of musl has one lock, for which all threads of a node would wait.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// macOS takes the name and the reason from here when it asks the user for a permission (TN3179).
#[cfg(target_os = "macos")]
embed_plist::embed_info_plist!("Info.plist");
