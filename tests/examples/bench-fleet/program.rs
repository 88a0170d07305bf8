//! The interface of a program that is measured.

use cs_tests::bench::Failure;

use crate::network::{Device, Devices, Network};
use crate::rows::Row;

/// The file that is in the manager's folder from the start. A device that has it is a member.
pub(crate) const FIRST_FILE: &str = "hello.txt";

/// A program that brings a file to many devices.
pub(crate) trait Program {
    /// Returns its name and version.
    fn name(&self) -> &str;

    /// Returns the rows whose work it can do.
    fn rows(&self) -> &[Row];

    /// Prepares a fleet in which no device runs yet.
    fn fleet<'a>(
        &'a self,
        network: &'a Network,
        devices: &'a Devices<'a>,
    ) -> Result<Box<dyn Fleet + 'a>, Failure>;
}

/// The processes of one program. All end when it is dropped.
pub(crate) trait Fleet {
    /// Starts a device, and returns when it is a member. The manager starts first.
    fn start(&mut self, device: &Device<'_>) -> Result<(), Failure>;

    /// Ends the process of a device.
    fn stop(&mut self, device: &Device<'_>) -> Result<(), Failure>;

    /// Returns the IDs of the processes that must run now.
    fn pids(&self) -> Vec<u32>;

    /// Returns the number of sessions of a device.
    fn sessions(&self, _device: &Device<'_>) -> Result<usize, Failure> {
        Err(Failure::new("this program does not report its sessions"))
    }
}
