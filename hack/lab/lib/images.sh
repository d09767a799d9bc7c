# Container images of a lab. Those that it starts with are imported once, and the nodes
# share the files. Each node imports later ones itself.
# shellcheck shell=bash

# start_import TAR... begins to fill $DIR/images/store.
start_import() {
  local tar
  for tar in "$@"; do import_record "$tar"; done >"$DIR/images/loaded"
  spawn "$DIR/images.pid" "$NAME" "$LAB/images-init" "$@"
}

finish_import() {
  wait_for 600 "the import of images" gone "$DIR/images.pid"
  [ -d "$DIR/images/store" ] || die "the import of images failed; read $DIR/log/images-init.$NAME.log"
}

# share_images I gives a new node the imported images. Layers never change, so they are
# hard links. containerd's databases do change, so they are copies.
share_images() {
  local dir
  dir=$(node_dir "$1")
  mkdir -p "$dir"/{lib,etc}
  cp -al "$DIR/images/store" "$dir/lib/containerd"
  (cd "$DIR/images/store" && cp -a --parents --remove-destination ./*/*.db "$dir/lib/containerd")
  cp "$DIR/images/loaded" "$dir/etc/loaded"
}

# import_record TAR identifies an archive. One of the cache has a hash of its content in its name.
import_record() { echo "$1 $(stat -c %Y "$1")"; }

# load_into I TAR... imports what the node does not have yet.
load_into() {
  local i=$1 tar loaded
  loaded=$(node_dir "$i")/etc/loaded
  shift
  for tar in "$@"; do
    grep -qsxF "$(import_record "$tar")" "$loaded" && continue
    node_exec "$i" ctr -n k8s.io images import - <"$tar" >>"$DIR/log/import.node$i.log" 2>&1 || {
      echo "error: node $i did not take $tar; read $DIR/log/import.node$i.log" >&2
      return 1
    }
    import_record "$tar" >>"$loaded"
  done
}
