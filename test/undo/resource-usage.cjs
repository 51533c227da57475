// Preloaded into a command, this writes its resource usage to the file `usage`.
process.on('exit', () => {
  require('node:fs').writeFileSync('usage', JSON.stringify(process.resourceUsage()));
});
