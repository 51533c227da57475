/*
 * The parts of SQLite's private structures that this server reads or writes, under their names in
 * C. No public API guarantees them. sqlite-full/sqlite.c exports the compiler's value for every
 * entry, and test/sql/private-structs.test.ts compares the two. The .wat files name entries too, as
 * in `offset={offsets.Mem.flags}`.
 */

/** The offsets of fields, in bytes. */
export const offsets = {
  BtShared: { pPage1: 12 },
  Btree: { pBt: 4 },
  Db: { zDbSName: 0, pBt: 4, pSchema: 12 },
  Expr: { flags: 4, pLeft: 12, x: 20, nHeight: 24 },
  Fts5Auxiliary: { zFunc: 4, xFunc: 12 },
  FuncDef: { funcFlags: 4, xSFunc: 16, xFinalize: 20, zName: 32 },
  Hash: { first: 8 },
  HashElem: { next: 0, data: 8 },
  IdList: { nId: 0 },
  Mem: { u: 0, z: 8, n: 12, flags: 16, enc: 18, db: 20 },
  PCache: { pDirty: 0 },
  Parse: { db: 0 },
  PgHdr: { pData: 4, pExtra: 8, pCache: 12, pgno: 24, pDirtyNext: 40 },
  Schema: { tblHash: 8 },
  Select: { pSrc: 24 },
  SrcItem: { fg: 12, u3: 40 },
  SrcList: { nSrc: 0, a: 8 },
  Table: { zName: 0, tnum: 20, tabFlags: 28 },
  Walker: { pParse: 0, u: 24 },
  sqlite3: { aDb: 16, nDb: 20, lastRowid: 40, nChange: 104, nTotalChange: 112 },
  sqlite3_context: { pOut: 0 },
} as const;

/** The sizes of structures, in bytes. */
export const sizes = {
  Db: 16,
  Fts5Auxiliary: 24,
  FuncDef: 40,
  Mem: 40,
  PgHdr: 48,
  SrcItem: 48,
  sqlite3_context: 28,
} as const;

export const flags = {
  EP_Leaf: 0x80_0000,
  EP_TokenOnly: 0x1_0000,
  SQLITE_FUNC_BUILTIN: 0x80_0000,
  TF_MaybeReanalyze: 0x100,
  MEM_Null: 0x1,
  MEM_Str: 0x2,
  MEM_Int: 0x4,
  MEM_Real: 0x8,
  MEM_Blob: 0x10,
  MEM_AffMask: 0x3f,
  MEM_Zero: 0x400,
  /** `isNatural` and `isUsing` are bits in the first word of `SrcItem.fg`. */
  isNatural: 0x4,
  isUsing: 0x8_0000,
} as const;
