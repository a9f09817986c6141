//! A node disables transparent huge pages. The first access to one clears 2 MiB, which a hypervisor
//! may have to map first. That stalls the thread for milliseconds and raises the tail latency.

/// For all memory that this process touches from now on, whatever the system's setting and the allocator's advice.
pub fn do_without_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::warn!(
            "cannot disable transparent huge pages, which may delay commits by milliseconds: {error}"
        );
    }
}
