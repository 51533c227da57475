// Loaded into a server before its own code. Each SIGUSR2 sets its wall clock forward by ten days.
const { now } = Date;
let shiftMs = 0;
Date.now = () => now() + shiftMs;
process.on('SIGUSR2', () => {
  shiftMs += 10 * 86_400_000;
  process.stderr.write('{"msg":"the clock was shifted"}\n');
});
