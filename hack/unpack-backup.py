#!/usr/bin/env python3
"""Turns a downloaded series of Cask backups into a raw disk image. It needs the programs age and zstd.

Without --output it lists the points. docs/backup-format.md describes the format.
"""
import argparse, base64, collections, functools, hashlib, json, pathlib, struct, subprocess, sys, tempfile

BLOCK, SEGMENT, DIRECTORY = 8192, 32768, 64  # bytes, blocks, segments
ZERO, LOST = 254, 255
WANTED = struct.Struct(">IIBBQ16s")  # frame offset, length and blocks; slot; block of the volume; hash


class Damaged(Exception):
    pass


def run(data, *command):
    """Returns the output, even of a program that fails: age prints only what it has authenticated."""
    return subprocess.run(command, input=data, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout


def digest(data):
    return hashlib.sha256(data).digest()[:16]


def decrypt(path, key):
    return run(path.read_bytes()[48:], "age", "-d", "-i", key) if path.is_file() else b""


def read_manifest(series, number):
    for path in sorted(series.glob("manifests/" + (f"{number:012}" if number else "[0-9]" * 12)), reverse=True):
        try:
            manifest = json.loads(run(path.read_bytes().partition(b"\n")[2], "zstd", "-d"))
        except ValueError:
            print(f"skipping {path}, which is corrupt", file=sys.stderr)
            continue
        if manifest["version"] != 1:
            sys.exit(f"{path} has version {manifest['version']}: use the script of a newer release")
        return manifest
    sys.exit(f"{series}/manifests has no readable manifest: give the directory of one series")


def plan(series, member, work, missing):
    """Writes a file for each part, with the blocks that the image needs from it."""
    index = functools.lru_cache(32)(lambda name: decrypt(series / "index" / name, work / "key"))

    def node(ref):
        name, offset, length, want = ref.split(":")
        for copy in name, name + ".copy":
            data = run(index(copy)[int(offset):int(offset) + int(length)], "zstd", "-d")
            if digest(data).hex() == want:
                return data
        raise Damaged(name)

    def read_segment(first, runs):
        seen, wanted = set(), collections.defaultdict(bytearray)
        try:
            for data in (node(r["ref"]) for r in reversed(runs)):  # the newest run that has a block decides
                rows = 8 + 25 * struct.unpack_from(">I", data)[0]
                frames = list(struct.iter_unpack(">QQIIB", data[8:rows]))
                for block, frame, slot, want in struct.iter_unpack(">HHB16s", data[rows:]):
                    if block not in seen and slot == LOST:
                        missing.append((first + block, 1))
                    elif block not in seen and slot != ZERO:
                        wanted[frames[frame][:2]] += WANTED.pack(*frames[frame][2:], slot, first + block, want)
                    seen.add(block)
        except Damaged:
            missing.extend((first + block, 1) for block in range(SEGMENT) if block not in seen)
        for part, rows in wanted.items():
            with open(work / ("%012d-%016x" % part), "ab") as file:
                file.write(rows)

    for d, child in json.loads(node(member["root"])).items():
        try:
            for s, segment in json.loads(node(child["ref"])).items():
                read_segment((int(d) * DIRECTORY + int(s)) * SEGMENT, segment["runs"])
        except Damaged:
            missing.append((int(d) * DIRECTORY * SEGMENT, DIRECTORY * SEGMENT))


def copy_part(part, wanted, image, missing):
    frames = sorted({row[:3] for row in wanted if row[0] + row[1] <= len(part)})
    places = {}
    for start in range(0, len(frames), 1024):  # up to 64 MiB at a time
        batch, at = frames[start:start + 1024], 0
        data = run(b"".join(part[offset:offset + length] for offset, length, _ in batch), "zstd", "-d")
        for frame in batch:
            places[frame], at = at, at + frame[2] * BLOCK
        for *frame, slot, block, want in wanted:
            if (at := places.get(tuple(frame))) is not None:
                content = data[at + slot * BLOCK:at + (slot + 1) * BLOCK]
                if digest(content) != want:
                    missing.append((block, 1))
                    continue
                image.seek(block * BLOCK)
                image.write(content)
        places.clear()
    missing.extend((row[4], 1) for row in wanted if row[0] + row[1] > len(part))


def choose(items, name, option):
    found = [item for item in items if name in (None, item["name"])]
    if len(found) != 1:
        sys.exit(f"choose one with {option}: " + ", ".join(item["name"] for item in items))
    return found[0]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("series", type=pathlib.Path, help="the directory with manifests, index and parts")
    parser.add_argument("--key", help="the file with the private key")
    parser.add_argument("--output", help="the image; it must not exist")
    parser.add_argument("--point", help="default: the newest that is not deleted")
    parser.add_argument("--volume", help="needed if the point has several")
    parser.add_argument("--manifest", type=int, help="default: the newest")
    args = parser.parse_args()
    manifest = read_manifest(args.series, args.manifest)
    points = manifest.get("points", [])
    if not args.output:
        for p in points:
            print(p["name"], p["time"], *(f"{m['name']}={m['size']}" for m in p["members"]), *["deleted"][:"deleted" in p])
        return
    if not args.key:
        parser.error("--output needs --key")
    point = choose(points if args.point else [p for p in points if "deleted" not in p][-1:], args.point, "--point")
    member, missing = choose(point["members"], args.volume, "--volume"), []
    series_key = run(base64.b64decode(manifest["keyForRecipients"][point["recipients"]]), "age", "-d", "-i", args.key)
    if not series_key:
        sys.exit(f"{args.key} does not open this point: give the private key of one of its recipients")
    with tempfile.TemporaryDirectory() as work:
        work = pathlib.Path(work)
        (work / "key").write_bytes(series_key)
        plan(args.series, member, work, missing)
        with open(args.output, "xb") as image:
            for file in sorted(work.glob("*-*")):
                copy_part(decrypt(args.series / "parts" / file.name, args.key), list(WANTED.iter_unpack(file.read_bytes())), image, missing)
            image.truncate(member["size"])
    ranges = []
    for block, count in sorted(missing):
        start, end = block * BLOCK, min((block + count) * BLOCK, member["size"])
        if ranges and ranges[-1][1] == start:
            ranges[-1][1] = end
        elif start < end:
            ranges.append([start, end])
    for start, end in ranges:
        print(f"missing: {end - start} bytes at {start}", file=sys.stderr)
    if ranges:
        sys.exit(f"{args.output} is incomplete: it has zeroes in place of the missing bytes")


if __name__ == "__main__":
    try:
        main()
    except Damaged as error:
        sys.exit(f"both copies of index/{error} are missing or corrupt: download them again, or choose another point")
    except OSError as error:
        sys.exit(str(error))
