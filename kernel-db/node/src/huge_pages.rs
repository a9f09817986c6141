//! A node does without transparent huge pages. The first touch of one clears 2 MiB, which a hypervisor may have to find first: up to 5 ms
//! in which that processor does nothing else, some twenty times a second while rows come in.

/// For all memory that this process touches from now on, whatever the system's setting and the allocator's advice.
pub fn do_without_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::warn!(
            "cannot disable transparent huge pages, which may delay commits by milliseconds: {error}"
        );
    }
}
