//! Asks Windows for timers of 1 ms during a transfer (TP-63). By default they fire every 15.6 ms,
//! which saves power.

#![allow(unsafe_code, reason = "calls of Windows")]

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::thread;

use windows_sys::Win32::Media::{timeBeginPeriod, timeEndPeriod};
use windows_sys::Win32::System::Threading as process;

/// Timers stay fine for at least this long after they were wanted.
const HOLD: Duration = Duration::from_secs(1);

static IS_WANTED: AtomicBool = AtomicBool::new(false);
static IS_HELD: AtomicBool = AtomicBool::new(false);

/// Makes the timers of this process fine for the next second. It is cheap enough for each datagram.
pub(in crate::net) fn want_fine_timers() {
    IS_WANTED.store(true, Ordering::Relaxed);
    if !IS_HELD.swap(true, Ordering::Relaxed) && thread::Builder::new().spawn(hold).is_err() {
        IS_HELD.store(false, Ordering::Relaxed);
    }
}

fn hold() {
    // Windows 11 would otherwise ignore the request while no window of the process is visible.
    let policy = process::PROCESS_POWER_THROTTLING_STATE {
        Version: process::PROCESS_POWER_THROTTLING_CURRENT_VERSION,
        ControlMask: process::PROCESS_POWER_THROTTLING_IGNORE_TIMER_RESOLUTION,
        StateMask: 0,
    };
    let (class, size) = (process::ProcessPowerThrottling, size_of_val(&policy) as u32);
    // SAFETY: `policy` is the structure of this class, and has the given size.
    unsafe {
        process::SetProcessInformation(process::GetCurrentProcess(), class, (&raw const policy).cast(), size);
        timeBeginPeriod(1);
    }
    while IS_WANTED.swap(false, Ordering::Relaxed) {
        thread::sleep(HOLD);
    }
    // SAFETY: the call takes only a number, which matches that of the request.
    unsafe { timeEndPeriod(1) };
    IS_HELD.store(false, Ordering::Relaxed);
}
