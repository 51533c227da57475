interface Box {
  readonly x: number;
  readonly y: number;
  readonly width: number;
  readonly height: number;
}

const [width, height] = [840, 436];
const server = { y: 122, width: 210, height: 298 };
const partBox = { inset: 16, width: 178, height: 50 };
/** Each component's offset from the top of its server's box. */
const rows = { sqlite: 44, raft: 136, log: 228 };

const servers = [
  { x: 16, title: 'Server 2', role: 'follower', sqlite: 'has the same pages' },
  { x: 315, title: 'Server 1', role: 'leader', sqlite: 'runs the statements' },
  { x: 614, title: 'Server 3', role: 'follower', sqlite: 'has the same pages' },
] as const;
const [left, leader, right] = servers;

const clients: Box = { x: 240, y: 14, width: 360, height: 50 };

/** The diagram has its own background, so that it is legible on any page. */
const css = `
text { font-family: -apple-system, "Segoe UI", "Noto Sans", Helvetica, Arial, sans-serif; font-size: 13px; fill: #1f2328 }
.strong { font-weight: 600; font-size: 14px }
.quiet { fill: #59636e }
.page { fill: #ffffff; stroke: #d1d9e0 }
.server { fill: #f6f8fa; stroke: #d1d9e0 }
.leader { fill: #ddf4ff; stroke: #54aeff }
.part { fill: #ffffff; stroke: #afb8c1 }
.arrow { fill: none; stroke: #0969da; stroke-width: 1.8 }
.head { fill: #0969da }
.number { fill: #0969da }
.digit { fill: #ffffff; font-weight: 600; font-size: 12px }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc }
  .quiet { fill: #9198a1 }
  .page { fill: #0d1117; stroke: #3d444d }
  .server { fill: #151b23; stroke: #3d444d }
  .leader { fill: #10243e; stroke: #1f6feb }
  .part { fill: #0d1117; stroke: #3d444d }
  .arrow { stroke: #4493f8 }
  .head, .number { fill: #4493f8 }
  .digit { fill: #0d1117 }
}`;

function rectangle({ x, y, width, height }: Box, kind: string): string {
  return `<rect class="${kind}" x="${x}" y="${y}" width="${width}" height="${height}" rx="6"/>`;
}

function text(x: number, y: number, content: string, kind = '', anchor = 'middle'): string {
  return `<text class="${kind}" x="${x}" y="${y}" text-anchor="${anchor}">${content}</text>`;
}

/** Draws a box with a component's name and, below it, its role. */
function part(x: number, y: number, name: string, doing: string): string[] {
  const middle = x + partBox.width / 2;
  return [
    rectangle({ x, y, width: partBox.width, height: partBox.height }, 'part'),
    text(middle, y + 21, name, 'strong'),
    text(middle, y + 39, doing, 'quiet'),
  ];
}

function drawServer({ x, title, role, sqlite }: (typeof servers)[number]): string[] {
  const inside = x + partBox.inset;
  return [
    rectangle({ x, ...server }, role === 'leader' ? 'server leader' : 'server'),
    text(x + partBox.inset, server.y + 28, `${title}: ${role}`, 'strong', 'start'),
    ...part(inside, server.y + rows.sqlite, 'SQLite', sqlite),
    ...part(inside, server.y + rows.raft, 'Raft', 'keeps the logs equal'),
    ...part(inside, server.y + rows.log, 'Log', 'on the disk'),
  ];
}

function arrow(fromX: number, fromY: number, toX: number, toY: number): string {
  return `<path class="arrow" marker-end="url(#head)" d="M${fromX} ${fromY}L${toX} ${toY}"/>`;
}

/** Draws a step number, which matches the text that accompanies the diagram. */
function step(x: number, y: number, digit: number): string {
  return `<circle class="number" cx="${x}" cy="${y}" r="9"/>${text(x, y + 4, String(digit), 'digit')}`;
}

function arrows(): string[] {
  const middle = (x: number): number => x + server.width / 2;
  const below = (row: number): number => server.y + row + partBox.height;
  const centre = middle(leader.x);
  const [clientsEnd, gap] = [clients.y + clients.height, 34];
  const raft = server.y + rows.raft + partBox.height / 2;
  const [fromLeft, fromRight] = [
    leader.x + partBox.inset,
    leader.x + partBox.inset + partBox.width,
  ];
  return [
    arrow(centre - 40, clientsEnd, centre - 40, server.y - 3),
    arrow(centre + 40, server.y, centre + 40, clientsEnd + 3),
    step(centre - 40, clientsEnd + gap - 6, 1),
    step(centre + 40, clientsEnd + gap - 6, 4),
    text(centre - 56, clientsEnd + gap - 2, 'INSERT', '', 'end'),
    text(centre + 56, clientsEnd + gap - 2, 'done', '', 'start'),
    arrow(centre, below(rows.sqlite), centre, server.y + rows.raft - 3),
    step(centre, below(rows.sqlite) + 15, 2),
    ...servers.map(({ x }) =>
      arrow(middle(x), below(rows.raft), middle(x), server.y + rows.log - 3),
    ),
    ...servers.map(({ x }) => step(middle(x), below(rows.raft) + 15, 3)),
    arrow(fromLeft, raft, left.x + partBox.inset + partBox.width + 3, raft),
    arrow(fromRight, raft, right.x + partBox.inset - 3, raft),
    ...[left, right].map(({ x }) =>
      arrow(middle(x), server.y + rows.raft, middle(x), below(rows.sqlite) + 3),
    ),
  ];
}

/**
 * Draws the path of a write through the servers. `npm run docs` saves it as
 * docs/pictures/architecture.svg.
 */
export function architecturePicture(): string {
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}">
<title>A client sends an INSERT to the leader. SQLite changes pages, and Raft writes them to the logs of all servers.</title>
<style>${css}
</style>
<defs><marker id="head" viewBox="0 0 8 8" refX="6" refY="4" markerWidth="8" markerHeight="8" markerUnits="userSpaceOnUse" orient="auto"><path class="head" d="M0 0L8 4L0 8z"/></marker></defs>
${[
  rectangle({ x: 0.5, y: 0.5, width: width - 1, height: height - 1 }, 'page'),
  rectangle(clients, 'part'),
  text(clients.x + clients.width / 2, clients.y + 21, 'Clients', 'strong'),
  text(
    clients.x + clients.width / 2,
    clients.y + 39,
    'Go, Python, Node.js, C, and the shell dqlited sql',
    'quiet',
  ),
  ...servers.flatMap(drawServer),
  ...arrows(),
].join('\n')}
</svg>
`;
}
