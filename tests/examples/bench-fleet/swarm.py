"""Runs one device of a BitTorrent swarm until it is killed: FILE STATE TORRENT LISTEN [PEER...]

Creates `ready` next to FILE, and waits. If FILE appears, it writes TORRENT and becomes the super-seed.
If TORRENT appears, it downloads into the directory STATE, and links the complete file to FILE.
"""

import sys
import time
from pathlib import Path

import libtorrent

LOOK_S = 0.05
# A super-seed offers few pieces at a time, so small pieces let the swarm begin early.
PIECE = 1 << 16

file, state, torrent = map(Path, sys.argv[1:4])
listen, *peers = sys.argv[4:]
session = libtorrent.session(
    {
        "listen_interfaces": listen,
        "enable_dht": False,
        "enable_lsd": False,
        "enable_upnp": False,
        "enable_natpmp": False,
        # The routers forward only TCP.
        "enable_outgoing_utp": False,
        # All devices of the office have one outer address.
        "allow_multiple_connections_per_ip": True,
        # A peer refuses connections until it has the torrent.
        "min_reconnect_time": 1,
        "max_failcount": 30,
    }
)


def add(directory, flags):
    info = libtorrent.torrent_info(str(torrent))
    return session.add_torrent({"ti": info, "save_path": str(directory), "flags": flags})


def seed():
    files = libtorrent.file_storage()
    libtorrent.add_files(files, str(file))
    made = libtorrent.create_torrent(files, PIECE, libtorrent.create_torrent.v1_only)
    libtorrent.set_piece_hashes(made, str(file.parent))
    draft = torrent.with_suffix(".new")
    draft.write_bytes(libtorrent.bencode(made.generate()))
    draft.rename(torrent)
    add(file.parent, libtorrent.torrent_flags.seed_mode | libtorrent.torrent_flags.super_seeding)


def download():
    handle = add(state, 0)
    for peer in peers:
        host, port = peer.split(":")
        handle.connect_peer((host, int(port)))
    while not handle.status().is_seeding:
        time.sleep(LOOK_S)
    file.hardlink_to(state / file.name)


file.with_name("ready").touch()
while not file.exists() and not torrent.exists():
    time.sleep(LOOK_S)
seed() if file.exists() else download()
while True:
    time.sleep(60)
