# The lab's S3 server: versitygw, outside of the cluster, with its objects as files in $DIR/s3/buckets.
# Pods reach it at S3_ADDRESS, and this machine through a forwarder on its loopback.
# shellcheck shell=bash

S3_ADDRESS=10.89.0.1:9000
S3_BUCKET=backups

# s3 [OTHER-LAB-DIRECTORY] starts what does not run yet, and prints the settings.
s3() {
  local program=''
  [ -n "${1:-}" ] || program=$("$ROOT/hack/tool.sh" versitygw)
  mkdir -p "$DIR/s3"
  exec 9>"$DIR/s3/lock" # tests call this at the same time
  flock 9
  if [ -n "${1:-}" ]; then s3_borrow "$1"; else s3_serve "$program"; fi
  cat "$DIR/s3/settings"
}

s3_serve() {
  [ -e "$DIR/s3/settings" ] || s3_write_settings
  # shellcheck source=/dev/null
  . "$DIR/s3/settings"
  [ ! -e "$DIR/s3/borrowed" ] || return 0
  mkdir -p "$DIR"/s3/{buckets,versions}
  ROOT_ACCESS_KEY=$AWS_ACCESS_KEY_ID ROOT_SECRET_KEY=$AWS_SECRET_ACCESS_KEY s3_start server nsenter --net="/run/netns/$NAME" \
    "$1" --port $S3_ADDRESS --quiet --keep-alive posix --versioning-dir "$DIR/s3/versions" "$DIR/s3/buckets"
  s3_start forward "$DIR/bin/forward" "/run/netns/$NAME" "127.0.0.1:$S3_PORT" $S3_ADDRESS
  wait_for 60 "the S3 server; read $DIR/log/s3-server.log and s3-forward.log" s3_ensure_bucket
}

s3_write_settings() (
  umask 077
  cat >"$DIR/s3/settings" <<END
S3_ENDPOINT=http://$S3_ADDRESS
S3_HOST_ENDPOINT=http://127.0.0.1:$S3_PORT
S3_BUCKET=$S3_BUCKET
AWS_ACCESS_KEY_ID=$(openssl rand -hex 10)
AWS_SECRET_ACCESS_KEY=$(openssl rand -hex 20)
END
)

s3_ensure_bucket() {
  local request=(curl -fsS --max-time 10 --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY"
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$S3_HOST_ENDPOINT/$S3_BUCKET")
  "${request[@]}" --head || "${request[@]}" -X PUT
}

# s3_borrow OTHER-LAB-DIRECTORY: this lab's pods reach the other lab's server at the same address.
s3_borrow() {
  [ -e "$1/s3/settings" ] || die "s3: the lab in $1 has no S3 server; start it with: CASK_LAB_DIR=$1 $LAB/lab s3"
  [ ! -d "$DIR/s3/buckets" ] || die "s3: the lab in $DIR has a server of its own"
  cp "$1/s3/settings" "$DIR/s3/settings"
  touch "$DIR/s3/borrowed"
  s3_start forward nsenter --net="/run/netns/$NAME" "$DIR/bin/forward" "/run/netns/$(basename "$1")" $S3_ADDRESS $S3_ADDRESS
}

# s3_start NAME COMMAND... starts it unless it runs.
s3_start() {
  ! recall "$DIR/s3/$1.pid" >/dev/null || return 0
  setsid "${@:2}" >>"$DIR/log/s3-$1.log" 2>&1 </dev/null 9>&- &
  remember "$DIR/s3/$1.pid" $!
}

# s3_stop keeps the objects.
s3_stop() {
  end "$DIR/s3/forward.pid"
  end "$DIR/s3/server.pid"
}
