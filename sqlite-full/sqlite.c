// SQLite, with the exports that need its private declarations.
#include "sqlite3.c"

#define EXPORT(name) __attribute__((export_name(#name))) name

// The walker callbacks that src/sql/engines/compile-hooks.ts wraps.
void *EXPORT(dqlited_select_expander)(void) { return selectExpander; }
void *EXPORT(dqlited_expression_resolver)(void) { return resolveExprStep; }

#define EACH(element, hash) \
  for (HashElem *element = sqliteHashFirst(&hash); element; element = sqliteHashNext(element))

// Lists what is registered on a connection, as lines of `CODE KIND ARGUMENTS FLAGS NAME`. CODE tells
// a definition from the one that it has replaced. See src/sql-extensions/foreign/c-extensions.ts.
char *EXPORT(dqlited_definitions)(sqlite3 *db) {
  sqlite3_str *text = sqlite3_str_new(0);
  const int publicFlags = SQLITE_DETERMINISTIC | SQLITE_DIRECTONLY | SQLITE_INNOCUOUS |
                          SQLITE_SUBTYPE | SQLITE_RESULT_SUBTYPE | SQLITE_SELFORDER1;
  EACH(element, db->aFunc) {
    for (FuncDef *one = sqliteHashData(element); one; one = one->pNext) {
      if (!one->xSFunc) continue;
      const char *kind = one->xValue ? "window" : one->xFinalize ? "aggregate" : "function";
      // SQLite stores the opposite of SQLITE_INNOCUOUS.
      int flags = (one->funcFlags ^ SQLITE_INNOCUOUS) & publicFlags;
      sqlite3_str_appendf(text, "%p %s %d %d %s\n", one->xSFunc, kind, one->nArg, flags, one->zName);
    }
  }
  EACH(element, db->aCollSeq) {
    // A collation has one entry for each encoding.
    CollSeq *one = sqliteHashData(element);
    sqlite3_str_appendf(text, "%p/%p/%p collation 0 0 %s\n", one[0].xCmp, one[1].xCmp, one[2].xCmp,
                        one->zName);
  }
  EACH(element, db->aModule) {
    Module *one = sqliteHashData(element);
    // FTS5 runs the tokenizers and functions that are added to it, so they count as its code.
    Fts5Global *fts5 = one->pModule->xConnect == fts5ConnectMethod ? one->pAux : 0;
    sqlite3_str_appendf(text, "%p/%p/%p module 0 0 %s\n", one->pModule, fts5 ? fts5->pTok : 0,
                        fts5 ? fts5->pAux : 0, one->zName);
  }
  return sqlite3_str_finish(text);
}

#define OFFSET(type, field) \
  sqlite3_str_appendf(text, "offsets.%s.%s %d\n", #type, #field, (int)offsetof(type, field))
#define SIZE(type) sqlite3_str_appendf(text, "sizes.%s %d\n", #type, (int)sizeof(type))
#define FLAG(name) sqlite3_str_appendf(text, "flags.%s %d\n", #name, name)

// Returns the compiler's value for each entry of src/sql/engines/private-structs.ts, one per line.
char *EXPORT(dqlited_private_structs)(void) {
  sqlite3_str *text = sqlite3_str_new(0);
  OFFSET(BtShared, pPage1), OFFSET(Btree, pBt);
  OFFSET(Db, zDbSName), OFFSET(Db, pBt), OFFSET(Db, pSchema);
  OFFSET(Expr, flags), OFFSET(Expr, pLeft), OFFSET(Expr, x), OFFSET(Expr, nHeight);
  OFFSET(Fts5Auxiliary, zFunc), OFFSET(Fts5Auxiliary, xFunc);
  OFFSET(FuncDef, funcFlags), OFFSET(FuncDef, xSFunc), OFFSET(FuncDef, xFinalize);
  OFFSET(FuncDef, zName);
  OFFSET(Hash, first);
  OFFSET(HashElem, next), OFFSET(HashElem, data);
  OFFSET(IdList, nId);
  OFFSET(Mem, u), OFFSET(Mem, z), OFFSET(Mem, n), OFFSET(Mem, flags), OFFSET(Mem, enc);
  OFFSET(Mem, db);
  OFFSET(PCache, pDirty);
  OFFSET(Parse, db);
  OFFSET(PgHdr, pData), OFFSET(PgHdr, pExtra), OFFSET(PgHdr, pCache), OFFSET(PgHdr, pgno);
  OFFSET(PgHdr, pDirtyNext), SIZE(PgHdr);
  OFFSET(Schema, tblHash);
  OFFSET(Select, pSrc);
  OFFSET(SrcItem, fg), OFFSET(SrcItem, u3);
  OFFSET(SrcList, nSrc), OFFSET(SrcList, a);
  OFFSET(Table, zName), OFFSET(Table, tnum), OFFSET(Table, tabFlags);
  OFFSET(Walker, pParse), OFFSET(Walker, u);
  OFFSET(sqlite3, aDb), OFFSET(sqlite3, nDb), OFFSET(sqlite3, lastRowid);
  OFFSET(sqlite3, nChange), OFFSET(sqlite3, nTotalChange);
  OFFSET(sqlite3_context, pOut);
  SIZE(Db), SIZE(Fts5Auxiliary), SIZE(FuncDef), SIZE(Mem), SIZE(SrcItem), SIZE(sqlite3_context);
  FLAG(EP_Leaf), FLAG(EP_TokenOnly), FLAG(SQLITE_FUNC_BUILTIN), FLAG(TF_MaybeReanalyze);
  FLAG(MEM_Null), FLAG(MEM_Str), FLAG(MEM_Int), FLAG(MEM_Real), FLAG(MEM_Blob);
  FLAG(MEM_AffMask), FLAG(MEM_Zero);

  // C has no constant for a bit field, so these two masks are read from the first word of `fg`.
  SrcItem natural = {.fg.jointype = JT_NATURAL}, using = {.fg.isUsing = 1};
  int isNatural, isUsing;
  memcpy(&isNatural, &natural.fg, sizeof(int));
  memcpy(&isUsing, &using.fg, sizeof(int));
  FLAG(isNatural), FLAG(isUsing);
  return sqlite3_str_finish(text);
}
