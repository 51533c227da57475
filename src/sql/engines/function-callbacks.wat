;; The callbacks through which SQLite calls the SQL functions and table-valued functions in
;; src/sql-extensions/functions, with their C signatures.
(module
  ;; https://www.sqlite.org/c3ref/create_function.html
  (func (export "scalar") (import "js" "scalar") (param i32 i32 i32))
  (func (export "addRow") (import "js" "addRow") (param i32 i32 i32))
  (func (export "removeRow") (import "js" "removeRow") (param i32 i32 i32))
  (func (export "windowValue") (import "js" "windowValue") (param i32))
  (func (export "finalValue") (import "js" "finalValue") (param i32))

  ;; sqlite3_module: https://www.sqlite.org/vtab.html
  (func (export "xConnect") (import "js" "xConnect") (param i32 i32 i32 i32 i32 i32) (result i32))
  (func (export "xBestIndex") (import "js" "xBestIndex") (param i32 i32) (result i32))
  (func (export "xDisconnect") (import "js" "xDisconnect") (param i32) (result i32))
  (func (export "xOpen") (import "js" "xOpen") (param i32 i32) (result i32))
  (func (export "xClose") (import "js" "xClose") (param i32) (result i32))
  (func (export "xFilter") (import "js" "xFilter") (param i32 i32 i32 i32 i32) (result i32))
  (func (export "xNext") (import "js" "xNext") (param i32) (result i32))
  (func (export "xEof") (import "js" "xEof") (param i32) (result i32))
  (func (export "xColumn") (import "js" "xColumn") (param i32 i32 i32) (result i32))
  (func (export "xRowid") (import "js" "xRowid") (param i32 i32) (result i32)))
