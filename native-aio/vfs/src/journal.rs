//! The rollback journal of a mapped file. Only its own connection reads it, to undo savepoints and
//! transactions. It need not survive a crash, because nothing reaches the cluster before the commit.

use crate::file::OpenFile;
use crate::spool::Spool;
use crate::sqlite::Result;

pub struct Journal {
    spool: Spool,
    size: u64,
}

impl Journal {
    pub fn new(memory_bytes: usize) -> Self {
        Self { spool: Spool::new(memory_bytes), size: 0 }
    }
}

impl OpenFile for Journal {
    fn read(&mut self, target: &mut [u8], offset: u64) -> Result<usize> {
        let length = target.len().min(self.size.saturating_sub(offset) as usize);
        self.spool.read(&mut target[..length], offset)?;
        Ok(length)
    }

    fn write(&mut self, source: &[u8], offset: u64) -> Result {
        self.spool.write(source, offset)?;
        self.size = self.size.max(offset + source.len() as u64);
        Ok(())
    }

    fn truncate(&mut self, size: u64) -> Result {
        self.size = self.size.min(size);
        if size == 0 {
            self.spool.clear();
        }
        Ok(())
    }

    fn size(&mut self) -> Result<u64> {
        Ok(self.size)
    }
}
