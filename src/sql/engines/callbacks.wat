;; The callbacks through which SQLite calls JavaScript, with their C signatures. SQLite calls them
;; through its function table, which only accepts WebAssembly functions. The names match those in
;; sqlite3_vfs and sqlite3_io_methods.
;;
;; A 64-bit integer (sqlite3_int64) is passed to JavaScript as a float, which is exact up to 2^53
;; and avoids allocating a BigInt.
(module
  ;; sqlite3_vfs: https://www.sqlite.org/c3ref/vfs.html
  (func (export "xOpen") (import "js" "xOpen") (param i32 i32 i32 i32 i32) (result i32))
  (func (export "xDelete") (import "js" "xDelete") (param i32 i32 i32) (result i32))
  (func (export "xAccess") (import "js" "xAccess") (param i32 i32 i32 i32) (result i32))
  (func (export "xFullPathname") (import "js" "xFullPathname") (param i32 i32 i32 i32) (result i32))
  (func (export "xRandomness") (import "js" "xRandomness") (param i32 i32 i32) (result i32))
  (func (export "xSleep") (import "js" "xSleep") (param i32 i32) (result i32))
  (func (export "xCurrentTimeInt64") (import "js" "xCurrentTimeInt64") (param i32 i32) (result i32))

  ;; sqlite3_io_methods: https://www.sqlite.org/c3ref/io_methods.html
  (func (export "xClose") (import "js" "xClose") (param i32) (result i32))
  (func (export "xSync") (import "js" "xSync") (param i32 i32) (result i32))
  (func (export "xFileSize") (import "js" "xFileSize") (param i32 i32) (result i32))
  (func (export "xLock") (import "js" "xLock") (param i32 i32) (result i32))
  (func (export "xUnlock") (import "js" "xUnlock") (param i32 i32) (result i32))
  (func (export "xCheckReservedLock") (import "js" "xCheckReservedLock") (param i32 i32) (result i32))
  (func (export "xFileControl") (import "js" "xFileControl") (param i32 i32 i32) (result i32))
  (func (export "xSectorSize") (import "js" "xSectorSize") (param i32) (result i32))
  (func (export "xDeviceCharacteristics") (import "js" "xDeviceCharacteristics") (param i32) (result i32))

  ;; sqlite3_module: https://www.sqlite.org/c3ref/module.html
  (func (export "xConnect") (import "js" "xConnect") (param i32 i32 i32 i32 i32 i32) (result i32))
  (func (export "xBestIndex") (import "js" "xBestIndex") (param i32 i32) (result i32))
  (func (export "xDisconnect") (import "js" "xDisconnect") (param i32) (result i32))

  ;; sqlite3_set_authorizer
  (func (export "authorize") (import "js" "authorize") (param i32 i32 i32 i32 i32 i32) (result i32))

  ;; sqlite3_commit_hook
  (func (export "refusesCommit") (import "js" "refusesCommit") (param i32) (result i32))

  ;; The file methods that take a 64-bit offset or size.
  (import "js" "xRead" (func $read (param i32 i32 i32 f64) (result i32)))
  (import "js" "xWrite" (func $write (param i32 i32 i32 f64) (result i32)))
  (import "js" "xTruncate" (func $truncate (param i32 f64) (result i32)))

  (func (export "xRead")
    (param $file i32) (param $target i32) (param $length i32) (param $offset i64) (result i32)
    (call $read
      (local.get $file)
      (local.get $target)
      (local.get $length)
      (f64.convert_i64_s (local.get $offset))))

  (func (export "xWrite")
    (param $file i32) (param $source i32) (param $length i32) (param $offset i64) (result i32)
    (call $write
      (local.get $file)
      (local.get $source)
      (local.get $length)
      (f64.convert_i64_s (local.get $offset))))

  (func (export "xTruncate") (param $file i32) (param $sizeBytes i64) (result i32)
    (call $truncate (local.get $file) (f64.convert_i64_s (local.get $sizeBytes)))))
