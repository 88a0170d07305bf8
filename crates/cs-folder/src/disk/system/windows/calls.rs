//! Safe forms of the calls that the standard library lacks. It cannot name a file relative to an
//! open directory, and its rename always replaces the target.

#![allow(unsafe_code, reason = "calls of Windows")]

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::mem::offset_of;
use std::os::windows::ffi::OsStrExt;
use std::os::windows::io::{AsRawHandle, FromRawHandle};
use std::path::Path;
use std::ptr::{null, null_mut};
use std::sync::LazyLock;

use windows_sys::Wdk::Foundation::OBJECT_ATTRIBUTES;
use windows_sys::Wdk::Storage::FileSystem as nt;
use windows_sys::Win32::Foundation::{self as base, HANDLE, NTSTATUS, UNICODE_STRING};
use windows_sys::Win32::Security::{self as security, DACL_SECURITY_INFORMATION};
use windows_sys::Win32::Storage::FileSystem as fs;
use windows_sys::Win32::System::IO::IO_STATUS_BLOCK;
use windows_sys::Win32::System::LibraryLoader::{GetModuleHandleW, GetProcAddress};
use windows_sys::Win32::System::SystemServices::FLUSH_FLAGS_NO_SYNC;

/// The longest name, in units of UTF-16.
const MAX_NAME: usize = 255;

/// The arguments of `NtCreateFile`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Opening {
    pub(super) access: u32,
    pub(super) share: u32,
    pub(super) disposition: u32,
    pub(super) options: u32,
}

impl Opening {
    /// Opens what exists, without following a link. Other programs may do anything meanwhile.
    pub(super) const fn with(access: u32) -> Self {
        let share = fs::FILE_SHARE_READ | fs::FILE_SHARE_WRITE | fs::FILE_SHARE_DELETE;
        Self { access, share, disposition: nt::FILE_OPEN, options: nt::FILE_OPEN_REPARSE_POINT }
    }

    /// Opens a name in a directory. With an empty name, opens `dir` itself again, which may then be
    /// any file.
    pub(super) fn open(self, dir: &File, name: &[u16]) -> io::Result<File> {
        let name = counted(name)?;
        let object = OBJECT_ATTRIBUTES {
            Length: size_of::<OBJECT_ATTRIBUTES>() as u32,
            RootDirectory: dir.as_raw_handle(),
            ObjectName: &name,
            Attributes: base::OBJ_CASE_INSENSITIVE,
            ..OBJECT_ATTRIBUTES::default()
        };
        let (mut handle, mut status) = (null_mut(), IO_STATUS_BLOCK::default());
        let access = self.access | fs::SYNCHRONIZE | fs::FILE_READ_ATTRIBUTES;
        let options = self.options | nt::FILE_SYNCHRONOUS_IO_NONALERT;
        // SAFETY: the pointers are null where that is allowed, or valid until the call returns.
        succeeded(unsafe {
            nt::NtCreateFile(
                &mut handle,
                access,
                &object,
                &mut status,
                null(),
                fs::FILE_ATTRIBUTE_NORMAL,
                self.share,
                self.disposition,
                options,
                null(),
                0,
            )
        })?;
        // SAFETY: the call has succeeded, so the handle is open. Nothing else owns it.
        Ok(unsafe { File::from_raw_handle(handle) })
    }
}

/// Renames an open file to a name in a directory. Fails if that name exists.
pub(super) fn rename(file: &File, dir: &File, name: &[u16]) -> io::Result<()> {
    /// `FILE_RENAME_INFORMATION`, with room for any name.
    #[repr(C)]
    struct Target {
        replaces: u32,
        dir: HANDLE,
        name_bytes: u32,
        name: [u16; MAX_NAME],
    }
    let name_bytes = counted(name)?.Length.into();
    let mut target = Target { replaces: 0, dir: dir.as_raw_handle(), name_bytes, name: [0; MAX_NAME] };
    target.name[..name.len()].copy_from_slice(name);
    let (mut status, target) = (IO_STATUS_BLOCK::default(), (&raw const target).cast());
    let size = size_of::<Target>() as u32;
    // SAFETY: `target` has the layout of this class and the given size. The handle is synchronous.
    succeeded(unsafe {
        nt::NtSetInformationFile(file.as_raw_handle(), &mut status, target, size, nt::FileRenameInformation)
    })
}

/// Calls `visit` with the long name and the attributes of each entry of a directory. With `only`,
/// these are the entries that have this long or short name, in any case.
pub(super) fn list(dir: &File, only: Option<&[u16]>, mut visit: impl FnMut(&[u16], u32)) -> io::Result<()> {
    // A handle remembers its position and its pattern.
    let dir = Opening::with(fs::FILE_LIST_DIRECTORY).open(dir, &[])?;
    let only = only.map(counted).transpose()?;
    let pattern = only.as_ref().map_or(null(), std::ptr::from_ref);
    // The entries must be aligned to eight bytes.
    let mut buffer = vec![0_u64; if only.is_some() { 256 } else { 4096 }];
    loop {
        let (mut status, size) = (IO_STATUS_BLOCK::default(), size_of_val(buffer.as_slice()) as u32);
        let (handle, into) = (dir.as_raw_handle(), buffer.as_mut_ptr().cast());
        let class = nt::FileDirectoryInformation;
        // SAFETY: the buffer has the given size. The handle is synchronous, so no pointer is kept.
        let result = unsafe {
            nt::NtQueryDirectoryFile(
                handle,
                null_mut(),
                None,
                null(),
                &mut status,
                into,
                size,
                class,
                0,
                pattern,
                0,
            )
        };
        if matches!(result, base::STATUS_NO_MORE_FILES | base::STATUS_NO_SUCH_FILE) {
            return Ok(());
        }
        succeeded(result)?;
        let bytes: Vec<u8> =
            buffer.iter().flat_map(|word| word.to_ne_bytes()).take(status.Information).collect();
        visit_entries(&bytes, &mut visit).ok_or(io::ErrorKind::InvalidData)?;
    }
}

/// Reads a chain of `FILE_DIRECTORY_INFORMATION`. Returns `None` if it is incomplete.
fn visit_entries(mut bytes: &[u8], visit: &mut impl FnMut(&[u16], u32)) -> Option<()> {
    use nt::FILE_DIRECTORY_INFORMATION as Entry;
    loop {
        let number = |at: usize| Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?));
        let name_bytes = number(offset_of!(Entry, FileNameLength))? as usize;
        let name = bytes.get(offset_of!(Entry, FileName)..)?.get(..name_bytes)?;
        let name: Vec<u16> = name.as_chunks().0.iter().map(|unit| u16::from_ne_bytes(*unit)).collect();
        visit(&name, number(offset_of!(Entry, FileAttributes))?);
        match number(offset_of!(Entry, NextEntryOffset))? {
            0 => return Some(()),
            next => bytes = bytes.get(next as usize..)?,
        }
    }
}

/// A structure of plain values that Windows reads or writes for an open file.
pub(super) trait Info: Default {
    const CLASS: fs::FILE_INFO_BY_HANDLE_CLASS;

    fn of(file: &File) -> io::Result<Self> {
        let (mut info, size) = (Self::default(), size_of::<Self>() as u32);
        let into = (&raw mut info).cast();
        // SAFETY: `info` is the structure of this class, and has the given size.
        is_done(unsafe { fs::GetFileInformationByHandleEx(file.as_raw_handle(), Self::CLASS, into, size) })?;
        Ok(info)
    }

    fn set(&self, file: &File) -> io::Result<()> {
        let (info, size) = (std::ptr::from_ref(self).cast(), size_of::<Self>() as u32);
        // SAFETY: `info` is the structure of this class, and has the given size.
        is_done(unsafe { fs::SetFileInformationByHandle(file.as_raw_handle(), Self::CLASS, info, size) })
    }
}

macro_rules! infos {
    ($($info:ident: $class:ident),*) => {
        $(impl Info for fs::$info {
            const CLASS: fs::FILE_INFO_BY_HANDLE_CLASS = fs::$class;
        })*
    };
}

infos!(
    FILE_BASIC_INFO: FileBasicInfo,
    FILE_STANDARD_INFO: FileStandardInfo,
    FILE_ID_INFO: FileIdInfo,
    FILE_ATTRIBUTE_TAG_INFO: FileAttributeTagInfo,
    FILE_DISPOSITION_INFO: FileDispositionInfo,
    FILE_DISPOSITION_INFO_EX: FileDispositionInfoEx
);

/// Passes a file to the drive, without emptying the cache of the drive. Returns false if the system
/// or the disk cannot do that.
pub(super) fn write_out(file: &File) -> bool {
    // SAFETY: this is the documented type of `NtFlushBuffersFileEx`.
    type Flush = unsafe extern "system" fn(HANDLE, u32, *const c_void, u32, *mut IO_STATUS_BLOCK) -> NTSTATUS;
    static FLUSH: LazyLock<Option<Flush>> = LazyLock::new(|| {
        // SAFETY: both names end in a zero. ntdll is never unloaded. The function is looked up,
        // since not all versions of ntdll have it.
        unsafe {
            let ntdll = GetModuleHandleW(windows_sys::w!("ntdll.dll"));
            std::mem::transmute::<base::FARPROC, Option<Flush>>(GetProcAddress(
                ntdll,
                windows_sys::s!("NtFlushBuffersFileEx"),
            ))
        }
    });
    let mut status = IO_STATUS_BLOCK::default();
    // SAFETY: the call has no parameters. The handle is synchronous, so no pointer is kept.
    FLUSH.is_some_and(
        |flush| unsafe { flush(file.as_raw_handle(), FLUSH_FLAGS_NO_SYNC, null(), 0, &mut status) } >= 0,
    )
}

/// Returns the name of the file system, such as `NTFS`.
pub(super) fn file_system(file: &File) -> io::Result<String> {
    let (mut name, handle) = ([0; 32], file.as_raw_handle());
    let (into, size, none) = (name.as_mut_ptr(), name.len() as u32, null_mut());
    // SAFETY: the buffer has the given size. The other results are optional.
    is_done(unsafe {
        fs::GetVolumeInformationByHandleW(handle, null_mut(), 0, none, none, none, into, size)
    })?;
    Ok(String::from_utf16_lossy(name.split(|unit| *unit == 0).next().unwrap_or_default()))
}

/// Returns how many more bytes this user may write to the disk of a directory.
pub(super) fn free_bytes(dir: &Path) -> io::Result<u64> {
    // The name of a network share must end in a separator.
    let (dir, mut free) = (terminated(&dir.join("")), 0);
    // SAFETY: the path ends in a zero. The other results are optional.
    is_done(unsafe { fs::GetDiskFreeSpaceExW(dir.as_ptr(), &mut free, null_mut(), null_mut()) })?;
    Ok(free)
}

/// A complete security descriptor with only an access list.
#[derive(PartialEq, Eq)]
pub(super) struct AccessList(Vec<u32>);

impl AccessList {
    pub(super) fn of(file: &File) -> io::Result<Self> {
        let file = Opening::with(fs::READ_CONTROL).open(file, &[])?;
        let (handle, what, mut size) = (file.as_raw_handle(), DACL_SECURITY_INFORMATION, 0);
        // SAFETY: without a buffer, the call only writes the size that it needs.
        unsafe { security::GetKernelObjectSecurity(handle, what, null_mut(), 0, &mut size) };
        let mut buffer = vec![0_u32; size.div_ceil(4) as usize];
        let descriptor = buffer.as_mut_ptr().cast();
        // SAFETY: the buffer is aligned, and has at least the given size.
        is_done(unsafe { security::GetKernelObjectSecurity(handle, what, descriptor, size, &mut size) })?;
        Ok(Self(buffer))
    }

    pub(super) fn set(mut self, file: &File) -> io::Result<()> {
        let file = Opening::with(fs::WRITE_DAC).open(file, &[])?;
        let (handle, descriptor) = (file.as_raw_handle(), self.0.as_mut_ptr().cast());
        // SAFETY: the buffer holds a complete descriptor.
        is_done(unsafe { security::SetKernelObjectSecurity(handle, DACL_SECURITY_INFORMATION, descriptor) })
    }
}

/// Returns a path in UTF-16 with a zero at its end.
pub(super) fn terminated(path: &Path) -> Vec<u16> {
    path.as_os_str().encode_wide().chain([0]).collect()
}

/// Converts the result of a call that returns zero if it fails.
pub(super) fn is_done(result: i32) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Describes a name. The result points into `name`.
fn counted(name: &[u16]) -> io::Result<UNICODE_STRING> {
    if name.len() > MAX_NAME {
        return Err(io::Error::from_raw_os_error(base::ERROR_FILENAME_EXCED_RANGE.cast_signed()));
    }
    let bytes = size_of_val(name) as u16;
    Ok(UNICODE_STRING { Length: bytes, MaximumLength: bytes, Buffer: name.as_ptr().cast_mut() })
}

fn succeeded(status: NTSTATUS) -> io::Result<()> {
    let code = match status {
        0.. => return Ok(()),
        // Windows would convert this to "access denied".
        base::STATUS_DELETE_PENDING => base::ERROR_DELETE_PENDING,
        // SAFETY: the call only converts a number.
        _ => unsafe { base::RtlNtStatusToDosError(status) },
    };
    Err(io::Error::from_raw_os_error(code.cast_signed()))
}
