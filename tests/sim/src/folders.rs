//! Shared folders of a machine. The directories survive a restart of the process. The workers that
//! sync them do not.

use crate::Violation;
use crate::compat::Runner;
use crate::happening::Happening;
use crate::world::{World, cut};
use cs_folder::simulation::Schedule;
use cs_folder::{
    ChunkKey, Command, Due, Event, Folder, FolderError, Index, KeptLimit, Lodging, MemIndexFile, MemVfs,
    Options, RelPath, Retention, Traits,
};
use cs_identity::SpaceId;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A watcher collects changes for about this long.
const DEBOUNCE: Duration = Duration::from_millis(150);

/// A folder closes its files after this time without work, as in the driver.
const LINGER: Duration = Duration::from_millis(100);

/// The interval of full scans with the first driver.
const RESCAN: Duration = Duration::from_secs(600);

/// A directory, and its index in the node.
#[derive(Debug, Default)]
pub(crate) struct Place {
    pub(crate) vfs: MemVfs,
    index: MemIndexFile,
    /// The space that the index belongs to.
    space: Option<SpaceId>,
}

impl Place {
    /// Creates an empty directory on a disk with these traits.
    pub(crate) fn on(traits: Option<Traits>) -> Self {
        Self { vfs: traits.map(MemVfs::with_traits).unwrap_or_default(), ..Self::default() }
    }

    /// Returns a copy of both.
    pub(crate) fn copy(&self) -> Self {
        Self { vfs: self.vfs.copy(), index: self.index.copy(), space: self.space }
    }

    /// Restores the index from a backup, and the directory too if `is_whole`.
    pub(crate) fn set_back(&mut self, backup: &Self, is_whole: bool) {
        (self.index, self.space) = (backup.index.copy(), backup.space);
        if is_whole {
            self.vfs = backup.vfs.copy();
        }
    }

    /// Replaces the index by an empty one.
    pub(crate) fn forget_index(&mut self) {
        self.index = MemIndexFile::new();
    }

    /// Cuts the power. The folder must be closed.
    pub(crate) fn crash(&self, seed: [u8; 32]) {
        self.vfs.crash(seed);
        self.index.crash();
    }
}

/// An open folder.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) runner: Runner,
    pub(crate) dir: PathBuf,
    step_due: bool,
    /// The paths of the renames and rescued refs that it was asked for. No event reports those, but other watchers
    /// see them.
    unreported: Vec<RelPath>,
    /// The driver's schedule of checks. Its times count from `opened_at`.
    schedule: Schedule,
    opened_at: Duration,
    idle_since: Option<Duration>,
    /// When its timer is due.
    look_at: Option<Duration>,
    /// When the folder's last event (*news*) reaches the core. Later events must not overtake it.
    news_at: Duration,
}

impl Open {
    /// Does a part of the folder's work. Returns `false` if there was none.
    fn step(
        &mut self,
        now: Duration,
        unix_ms: u64,
        outer: Vec<(RelPath, Vec<u8>)>,
        news: &mut Vec<Event>,
    ) -> bool {
        if let Runner::Worker(worker) = &mut self.runner
            && self.idle_since.is_some_and(|since| now > since + LINGER)
        {
            worker.rest();
        }
        let has_worked = self.runner.step(unix_ms, outer, news);
        if let Runner::Worker(worker) = &mut self.runner {
            self.schedule.follow(worker, now - self.opened_at);
        }
        self.idle_since = (!has_worked).then_some(now);
        has_worked
    }

    fn next_look(&self, now: Duration, unix_ms: u64) -> Duration {
        let Runner::Worker(worker) = &self.runner else { return now + RESCAN };
        now + worker.rests_for(unix_ms, (self.opened_at + self.schedule.check_at()).saturating_sub(now))
    }
}

impl World {
    /// Gives a machine without folders the disks of another system.
    pub fn set_traits(&mut self, node: usize, traits: Traits) {
        self.machines[node].traits = Some(traits);
        if traits == Traits::WINDOWS {
            self.machines[node].disk.guard_open_files();
        }
    }

    /// Opens a folder for the core.
    pub(crate) fn open_folder(
        &mut self,
        node: usize,
        space: SpaceId,
        dir: &Path,
        key: [u8; 32],
        create: bool,
    ) {
        let now = self.now();
        let unix_ms = self.machines[node].unix_ms(now);
        let machine = &mut self.machines[node];
        if let Some(process) = &mut machine.process {
            process.folders.remove(&space);
        }
        if let Some(vfs) = inside_another(&machine.places, dir) {
            // The index belongs to the space, and so follows a rename of its directory.
            let former = machine.places.extract_if(.., |_, place| place.space == Some(space)).next();
            let index = former.map(|(_, place)| place.index).unwrap_or_default();
            machine.places.insert(dir.to_owned(), Place { vfs, index, space: Some(space) });
        }
        let place = match machine.places.get_mut(dir) {
            Some(place) => place,
            None if create => {
                machine.places.entry(dir.to_owned()).or_insert_with(|| Place::on(machine.traits))
            }
            None => {
                let why = "there is no such directory".to_owned();
                return self.tell_core(node, space, vec![Event::Failed { why }]);
            }
        };
        if place.space.replace(space).is_some_and(|before| before != space) {
            place.forget_index();
        }
        place.vfs.set_clock(unix_ms);
        let marker = std::array::from_fn(|i| machine.id.as_bytes()[i] ^ space.as_bytes()[i]);
        let options = Options { chunk_key: ChunkKey::new(key), marker, retention: Retention::default() };
        let open = if create { Folder::adopt } else { Folder::open };
        let opened = Index::with_backend(place.index.clone())
            .map_err(FolderError::from)
            .and_then(|index| open(place.vfs.clone(), index, options))
            .and_then(|mut folder| folder.keep_bases().map(|()| folder));
        let mut news = Vec::new();
        match opened {
            Ok(mut folder) => {
                if self.ledger.stamps.is_some() {
                    folder.set_kept_limit(KeptLimit::Bytes(0));
                }
                let runner = Runner::new(folder, self.has_first_driver, &mut news);
                let (dir, news_at) = (dir.to_owned(), now + machine.opening);
                let mut schedule = Schedule::starting_at(Duration::from_millis(unix_ms));
                schedule.fixed = self.scan_interval;
                let open = Open {
                    runner,
                    dir,
                    step_due: false,
                    unreported: Vec::new(),
                    schedule,
                    opened_at: now,
                    idle_since: None,
                    look_at: None,
                    news_at,
                };
                if let Some(process) = &mut machine.process {
                    process.folders.insert(space, open);
                }
                self.set_timer(node, space);
            }
            Err(error) => news.push(Event::Failed { why: error.to_string() }),
        }
        self.tell_core(node, space, news);
    }

    /// Lets the open folders of a machine fail, as after an error of the disk. They lose the
    /// commands that they have not executed. The core opens them again.
    pub fn fail_folders(&mut self, node: usize) {
        let Some(process) = &self.machines[node].process else { return };
        for space in process.folders.keys().copied().collect::<Vec<_>>() {
            self.tell_core(node, space, vec![Event::Failed { why: "the disk failed".to_owned() }]);
            if let Some(process) = &mut self.machines[node].process {
                process.folders.remove(&space);
            }
        }
    }

    /// Passes a command of the core to a folder.
    pub(crate) fn command_folder(&mut self, node: usize, space: SpaceId, command: Command) {
        let Some(process) = &mut self.machines[node].process else { return };
        let Some(open) = process.folders.get_mut(&space) else { return };
        match &command {
            Command::Rename { from, to } => open.unreported.extend([from.clone(), to.clone()]),
            Command::Place { root, terms, .. } if terms.rescue.is_some() => {
                open.unreported.push(root.clone())
            }
            _ => {}
        }
        open.runner.command(&process.core, &space, command);
        self.evict(node, space, self.machines[node].unix_ms(self.now()));
        self.want_step(node, space);
    }

    fn folder(&mut self, node: usize, space: &SpaceId) -> Option<&mut Open> {
        self.machines[node].process.as_mut()?.folders.get_mut(space)
    }

    fn want_step(&mut self, node: usize, space: SpaceId) {
        let Some(open) = self.folder(node, &space) else { return };
        if std::mem::replace(&mut open.step_due, true) {
            return;
        }
        let at = self.now() + self.chance.span(self.machines[node].step_time);
        let life = self.machines[node].life;
        self.plan(at, node, Happening::FolderStep { life, space });
    }

    /// Does a part of the work of the folder's thread.
    pub(crate) fn step_folder(&mut self, node: usize, space: SpaceId) {
        let now = self.now();
        let unix_ms = self.machines[node].unix_ms(now);
        let Some(dir) = self.folder(node, &space).map(|open| Lodging::split(&open.dir).0.to_owned()) else {
            return;
        };
        let outer = outer_rules(&self.machines[node].places, &dir);
        let Some(process) = &mut self.machines[node].process else { return };
        let Some(open) = process.folders.get_mut(&space) else { return };
        open.step_due = false;
        open.runner.vfs().set_clock(unix_ms);
        let mut news = Vec::new();
        let more = open.step(now, unix_ms, outer, &mut news);
        let placed = news.iter().filter_map(|event| match event {
            Event::Applied { path, .. } => Some(path.clone()),
            _ => None,
        });
        let unreported = open.unreported.extract_if(.., |_| !more);
        let changed = Vec::from_iter(placed.chain(unreported).map(|path| path.place_in(&dir)));
        self.watch(node, &changed, Some(space));
        self.tell_core(node, space, news);
        let has_evicted = self.evict(node, space, unix_ms);
        if more || has_evicted {
            self.want_step(node, space);
        } else {
            self.set_timer(node, space);
        }
    }

    /// Plans when a folder without work looks for some.
    fn set_timer(&mut self, node: usize, space: SpaceId) {
        let now = self.now();
        let unix_ms = self.unix_ms(node);
        let Some(open) = self.folder(node, &space) else { return };
        let at = open.next_look(now, unix_ms);
        if open.look_at.is_none_or(|planned| at < planned) {
            open.look_at = Some(at);
            self.plan(at, node, Happening::Look { life: self.machines[node].life, space });
        }
    }

    /// Begins the work of a folder that is due at this time.
    pub(crate) fn look(&mut self, node: usize, space: SpaceId) {
        let now = self.now();
        let unix_ms = self.unix_ms(node);
        let Some(open) = self.folder(node, &space) else { return };
        if open.look_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let Runner::Worker(worker) = &mut open.runner else {
            return self.command_folder(node, space, Command::Scan { scope: None });
        };
        if open.schedule.check_at() <= now - open.opened_at {
            worker.begin_due(open.schedule.check(now - open.opened_at, false), unix_ms);
        }
        worker.look_again(unix_ms);
        self.want_step(node, space);
    }

    /// Sends news to the core, in order.
    fn tell_core(&mut self, node: usize, space: SpaceId, news: Vec<Event>) {
        let (now, life) = (self.now(), self.machines[node].life);
        for event in news {
            let later = self.chance.span(Duration::from_millis(1));
            self.plan_news(now + later, node, (life, space), event);
        }
    }

    /// Plans the arrival of an event, which overtakes no earlier one of its folder.
    pub(crate) fn plan_news(
        &mut self,
        mut at: Duration,
        node: usize,
        (life, space): (u32, SpaceId),
        event: Event,
    ) {
        if let Some(open) = self.folder(node, &space) {
            at = at.max(open.news_at);
            open.news_at = at;
        }
        self.plan(at, node, Happening::News { life, space, event });
    }

    /// Passes news to the core when they arrive.
    pub(crate) fn news(&mut self, node: usize, space: SpaceId, event: Event) {
        self.tell(|| format!("n{node} from its folder: {}", cut(format!("{event:?}"), 3000)));
        self.folder_input(node, space, event);
    }

    /// Changes files of a directory, as a user. The watcher of a shared folder sees the paths.
    pub fn edit(&mut self, node: usize, dir: &str, paths: &[&str], edit: impl FnOnce(&MemVfs)) {
        let now = self.now();
        let machine = &mut self.machines[node];
        let unix_ms = machine.unix_ms(now);
        let place = machine.places.entry(PathBuf::from(dir)).or_insert_with(|| Place::on(machine.traits));
        place.vfs.set_clock(unix_ms);
        match &mut self.ledger.stamps {
            Some(stamps) => stamps.watch(&place.vfs, edit),
            None => edit(&place.vfs),
        }
        let paths: Vec<PathBuf> = paths.iter().map(|path| Path::new(dir).join(path)).collect();
        self.watch(node, &paths, None);
    }

    /// Reports these changes to the watchers of all folders, except the folder `by` that made them.
    /// A scan would find nothing new there.
    fn watch(&mut self, node: usize, paths: &[PathBuf], by: Option<SpaceId>) {
        let (now, machine) = (self.now(), &self.machines[node]);
        let life = machine.life;
        let Some(process) = &machine.process else { return };
        let watching = process.folders.iter().filter(|(space, _)| Some(**space) != by);
        let seen: Vec<(SpaceId, RelPath)> = watching
            .flat_map(|(space, open)| {
                paths
                    .iter()
                    .filter_map(|path| Some((*space, RelPath::inside(Lodging::split(&open.dir).0, path)?)))
            })
            .collect();
        // Each watcher reports the paths of one edit together.
        let mut delays = BTreeMap::new();
        for (space, path) in seen {
            let at = now + DEBOUNCE + *delays.entry(space).or_insert(self.chance.span(DEBOUNCE));
            self.plan(at, node, Happening::Watched { life, space, path });
        }
    }

    /// Starts a scan after an event of the watcher.
    pub(crate) fn notice(&mut self, node: usize, space: SpaceId, path: RelPath) {
        if !self.machines[node].loses_events {
            // The watcher reports a change of `.cosync/ignore` as one of the whole folder.
            let scope = (!cs_folder::is_reserved(&path)).then_some(path);
            self.command_folder(node, space, Command::Scan { scope });
        }
    }

    /// Scans all folders of a machine, as `cosync scan` does.
    pub(crate) fn scan(&mut self, node: usize) -> Result<(), Violation> {
        let open = self.machines[node].process.iter().flat_map(|process| process.folders.keys().copied());
        for space in Vec::from_iter(open) {
            self.command_folder(node, space, Command::Scan { scope: None });
        }
        self.run_for(Duration::from_secs(2))
    }

    /// Reads all files of a machine, as its monthly scrub does.
    pub(crate) fn scrub(&mut self, node: usize) -> Result<(), Violation> {
        let unix_ms = self.unix_ms(node);
        for open in self.machines[node].process.iter_mut().flat_map(|process| process.folders.values_mut()) {
            let Runner::Worker(worker) = &mut open.runner else { continue };
            worker.set_scrub_interval(Duration::ZERO);
            // A folder's very first check only notes the time.
            (0..2).for_each(|_| worker.begin_due(Due::Linked, unix_ms));
            worker.set_scrub_interval(Duration::from_hours(30 * 24));
        }
        self.scan(node)?;
        self.run_for(Duration::from_secs(10))
    }

    /// Returns the directory of a machine, as its user sees it.
    #[must_use]
    pub fn directory(&self, node: usize, dir: &str) -> Option<&MemVfs> {
        self.machines[node].places.get(Path::new(dir)).map(|place| &place.vfs)
    }
}

/// If another directory of the machine contains `dir`, returns that part of its file system.
fn inside_another(places: &BTreeMap<PathBuf, Place>, dir: &Path) -> Option<MemVfs> {
    if let (top, Some(lodging)) = Lodging::split(dir) {
        return Some(places.get(top)?.vfs.below(lodging.path()));
    }
    let around = places.iter().filter_map(|(outer, place)| Some((place, RelPath::inside(outer, dir)?)));
    let (outermost, path) = around.max_by_key(|(_, path)| path.as_bytes().len())?;
    Some(outermost.vfs.below(&path))
}

/// Returns the ignore files of the directories around this one, as the driver does.
fn outer_rules(places: &BTreeMap<PathBuf, Place>, dir: &Path) -> Vec<(RelPath, Vec<u8>)> {
    let around = places.iter().filter_map(|(outer, place)| Some((RelPath::inside(outer, dir)?, place)));
    around.flat_map(|(path, place)| cs_folder::ignore::rules_above(&place.vfs, path)).collect()
}
