//! Adds a row to app.db, and prints the first value. See compiled-drivers.test.ts.

fn main() -> rusqlite::Result<()> {
    let db = rusqlite::Connection::open("app.db")?;
    db.execute("INSERT INTO t VALUES ('rust')", [])?;
    println!("{}", db.query_row("SELECT v FROM t", [], |row| row.get::<_, i64>(0))?);
    Ok(())
}
