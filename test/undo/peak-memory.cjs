// Preloaded into a command, this writes its peak resident size in KiB to the file `peak`.
process.on('exit', () => {
  require('node:fs').writeFileSync('peak', String(process.resourceUsage().maxRSS));
});
