//! Three simulated devices, which make the calls of `Doc`.

use cs_client::Snapshot;
use cs_proto::api::{
    Access, Call, Edit, Patch, Patches, PatchesQuery, PlaceQuery, Response, Rivals, ValueAt,
};
use cs_proto::build;
use cs_sim::scene::world_of;
use cs_sim::{Chance, World};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{LIMIT, SECOND, restart};

pub(crate) struct Devices {
    pub(crate) world: World,
    pub(crate) path: String,
}

impl Devices {
    pub(crate) fn new(seed: u64) -> Self {
        println!("seed {seed}");
        Self { world: world_of(seed, &[Access::Write; 2]).0, path: "doc".into() }
    }

    /// Begins another document, which all devices get.
    pub(crate) fn begin(&mut self, value: Value) {
        self.path.push('+');
        self.apply(0, None, vec![Patch::Set { place: String::new(), value, kinds: [].into() }]);
        self.meet();
    }

    pub(crate) fn call(&mut self, node: usize, call: Call) -> Response {
        let answer = self.world.call_now(node, call.clone()).expect("an answer");
        answer.unwrap_or_else(|problem| panic!("{}: {call:?}", problem.message))
    }

    pub(crate) fn stored(&mut self, node: usize) -> ValueAt {
        let Response::Value(stored) =
            self.call(node, Call::Value(build!(PlaceQuery { path: self.path.clone() })))
        else {
            panic!("no value")
        };
        stored
    }

    pub(crate) fn read<T: Serialize + DeserializeOwned>(&mut self, node: usize) -> Snapshot<T> {
        let stored = self.stored(node);
        Snapshot::new(stored.clone()).unwrap_or_else(|error| panic!("{error}: {}", stored.value))
    }

    pub(crate) fn apply(&mut self, node: usize, base: Option<&str>, patches: Vec<Patch>) -> Patches {
        patches.iter().for_each(|patch| println!("n{node}: {}", serde_json::json!(patch)));
        let edit = build!(Edit { path: self.path.clone(), base: base.map(str::to_owned), patches });
        let Response::Patches(patches) = self.call(node, Call::Edit(edit)) else { panic!("no patches") };
        patches
    }

    pub(crate) fn save<T: Serialize + DeserializeOwned>(&mut self, node: usize, snapshot: &Snapshot<T>) {
        self.apply(node, Some(snapshot.version()), snapshot.patches().unwrap());
    }

    pub(crate) fn edit<T: Serialize + DeserializeOwned>(&mut self, node: usize, edit: impl FnOnce(&mut T)) {
        let mut snapshot = self.read(node);
        edit(&mut snapshot);
        self.save(node, &snapshot);
    }

    /// Lets each device edit the same version, and returns the merged value.
    pub(crate) fn concurrently<T: Serialize + DeserializeOwned>(
        &mut self,
        chance: &mut Chance,
        mut edit: impl FnMut(usize, &mut T),
    ) -> Snapshot<T> {
        for (node, mut snapshot) in [0, 1, 2].map(|node| (node, self.read(node))) {
            self.disturb(chance, node);
            edit(node, &mut snapshot);
            self.save(node, &snapshot);
        }
        self.meet();
        self.read(0)
    }

    pub(crate) fn turn(&mut self, node: usize, call: fn(PatchesQuery) -> Call) {
        let call = call(build!(PatchesQuery { path: self.path.clone() }));
        println!("n{node}: {call:?}");
        self.call(node, call);
    }

    pub(crate) fn conflicts(&mut self, node: usize) -> Vec<Rivals> {
        let call = Call::Rivals(build!(PlaceQuery { path: self.path.clone() }));
        let Response::Rivals { conflicts } = self.call(node, call) else { panic!("no list") };
        conflicts
    }

    /// May cut a device off, start it offline, or connect all. Returns whether it has started again.
    pub(crate) fn disturb(&mut self, chance: &mut Chance, node: usize) -> bool {
        let fault = chance.index(8);
        println!("n{node}: fault {fault}");
        match fault {
            0..3 => self.world.partition(|other| other == node),
            3..5 => self.world.heal(),
            _ => {}
        }
        if fault == 0 {
            restart(&mut self.world, node);
        }
        self.world.run_for(SECOND / [1000, 30, 1][chance.index(3)]).unwrap();
        fault == 0
    }

    pub(crate) fn meet(&mut self) {
        self.world.converge(LIMIT).unwrap();
        let [a, b, c] = [0, 1, 2].map(|node| self.stored(node).value);
        assert_eq!((&a, &a), (&b, &c));
    }
}
