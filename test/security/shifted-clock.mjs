// Preloading this module makes each SIGUSR2 advance the server's wall clock by ten days.
const { now } = Date;
let shiftMs = 0;
Date.now = () => now() + shiftMs;
process.on('SIGUSR2', () => {
  shiftMs += 10 * 86_400_000;
  process.stderr.write('{"msg":"the clock was shifted"}\n');
});
