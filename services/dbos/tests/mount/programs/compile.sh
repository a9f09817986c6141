#!/usr/bin/env bash
# Builds a C program with make and a Rust program with Cargo. After an edit through the other
# mount, each tool must notice the change, and the other mount must run the new program.
#
# usage: compile.sh DIR SAME_DIR LOCAL_DIR
set -euxo pipefail
a=$1 b=$2
modules=30
sum=$((modules * (modules + 1) / 2))
unset MAKEFLAGS CARGO_TARGET_DIR

mkdir -p "$a/c" "$a/rust/src"
for n in $(seq $modules); do
  echo "int f$n(void) { return $n; }" >"$a/c/f$n.c"
  echo "pub fn f() -> u32 { $n }" >"$a/rust/src/m$n.rs"
done
cat >"$a/c/main.c" <<END
#include <stdio.h>
$(seq -f 'int f%g(void);' $modules)
int main(void) { printf("%d\n", $(seq -s + -f 'f%g()' $modules)); }
END
cat >"$a/c/Makefile" <<'END'
main: $(patsubst %.c,%.o,$(wildcard *.c))
END
cat >"$a/rust/src/main.rs" <<END
$(seq -f 'mod m%g;' $modules)
fn main() { println!("{}", $(seq -s + -f 'm%g::f()' $modules)); }
END
printf '[package]\nname = "sum"\nedition = "2021"\n[workspace]\n' >"$a/rust/Cargo.toml"

build() {
  make --silent --jobs=4 --directory="$a/c"
  cargo build --quiet --offline --manifest-path "$a/rust/Cargo.toml" --target-dir "$a/rust/target"
  [ "$("$b/c/main")" = "$1" ]
  [ "$("$b/rust/target/debug/sum")" = "$1" ]
}
build $sum
make --question --directory="$b/c"
echo 'int f1(void) { return 1001; }' >"$b/c/f1.c"
echo 'pub fn f() -> u32 { 1001 }' >"$b/rust/src/m1.rs"
build $((sum + 1000))
