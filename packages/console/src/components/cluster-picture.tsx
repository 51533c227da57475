import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Member, Status } from '../api.ts';
import { number } from '../format.ts';
import { hasShortId, nameOf, shortAddress } from '../server-names.ts';
import { problemOf } from '../state.ts';

interface PictureProps {
  readonly status: Status;
  readonly writesPerSecond: number;
}

interface Point {
  readonly x: number;
  readonly y: number;
}

/** The size of a server's card, in SVG units. */
const card = { width: 190, height: 66 };
const columnWidth = 215;
const minCharacterWidth = 6;
/** How long a dot takes to travel from the leader to a follower. Must match `cluster.css`. */
const dotSeconds = 1.2;
/** The number of followers that fit in one row, on a wide screen and on a phone. */
const inARow = { wide: 4, narrow: 2 };

/** A diagram of the servers, with moving dots that represent log entries being replicated. */
export function ClusterPicture({ status, writesPerSecond }: PictureProps) {
  const isNarrow = useNarrow();
  const { leader, servers } = status;
  const first = servers.find(({ id }) => id === leader?.id);
  const others = servers
    .filter((member) => member !== first)
    .sort((a, b) => nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }));
  const row = Math.max(2, Math.min(others.length, isNarrow ? inARow.narrow : inARow.wide));
  const width = row * columnWidth;
  const rows = Math.ceil(others.length / row);
  const top = first === undefined ? 0 : 120;
  const height = Math.max(card.height + 20, top + rows * 96 - 10);
  const positions = others.map((_, i): Point => {
    const inRow = Math.min(row, others.length - Math.floor(i / row) * row);
    const start = (width - columnWidth * inRow) / 2;
    return { x: start + columnWidth * ((i % row) + 0.5), y: top + Math.floor(i / row) * 96 + 38 };
  });
  const centre = { x: width / 2, y: 40 };
  return (
    <svg
      class="picture"
      viewBox={`0 0 ${width} ${height}`}
      role="img"
      aria-label={describe(status)}
    >
      {first &&
        others.map((member, i) => (
          <Link
            key={member.id}
            from={centre}
            to={positions[i] ?? centre}
            member={member}
            writesPerSecond={status.state === 'leader' ? writesPerSecond : 0}
          />
        ))}
      {first && <Card member={first} at={centre} status={status} />}
      {others.map((member, i) => (
        <Card key={member.id} member={member} at={positions[i] ?? centre} status={status} />
      ))}
    </svg>
  );
}

function Link({
  from,
  member,
  to,
  writesPerSecond,
}: {
  from: Point;
  to: Point;
  member: Member;
  writesPerSecond: number;
}) {
  const isBroken = problemOf(member) !== undefined;
  const [x, y] = [from.x, from.y + card.height / 2];
  const way = { '--x': `${to.x - x}px`, '--y': `${to.y - card.height / 2 - y}px` };
  // A higher write rate is shown as more dots rather than faster ones, so that the eye can follow
  // them.
  const dots = isBroken || member.role === 'spare' ? 0 : dotsFor(writesPerSecond);
  return (
    <g class={`link ${isBroken ? 'broken' : ''}`}>
      <line x1={x} y1={y} x2={to.x} y2={to.y - card.height / 2} />
      {Array.from({ length: dots }, (_, i) => (
        <circle
          key={`${i} of ${dots}`}
          cx={x}
          cy={y}
          r="3.5"
          style={{ ...way, animationDelay: `${(i * -dotSeconds) / dots}s` }}
        />
      ))}
    </g>
  );
}

function dotsFor(writesPerSecond: number): number {
  return writesPerSecond < 0.5 ? 0 : Math.min(8, 1 + Math.round(Math.log10(writesPerSecond) * 2));
}

function Card({ at, member, status }: { at: Point; member: Member; status: Status }) {
  const { address, id, role } = member;
  const isLeader = id === status.leader?.id;
  const problem = problemOf(member);
  const tone = isLeader ? 'leader' : problem === undefined ? 'works' : 'broken';
  const line = problem ?? (isLeader ? 'leader' : lagOf(member, status));
  return (
    <g
      class={`server ${tone}`}
      transform={`translate(${at.x - card.width / 2} ${at.y - card.height / 2})`}
    >
      <title>{`Server ${id} at ${address}: ${role}, ${line}`}</title>
      <rect width={card.width} height={card.height} rx="9" />
      <circle cx="18" cy="20" r="5" />
      {hasShortId(member) ? (
        <>
          <Line kind="name" x={32} y={25} text={`Server ${id}`} />
          <text class="role" x={card.width - 12} y="25">
            {role}
          </text>
          <Line kind="address" x={13} y={58} text={address} />
        </>
      ) : (
        <>
          <Line kind="name" x={32} y={25} text={shortAddress(address)} />
          <Line kind="address" x={13} y={58} text={role} />
        </>
      )}
      <Line kind="line" x={13} y={43} text={id === status.id ? `${line}, this server` : line} />
    </g>
  );
}

function lagOf({ connected, matchIndex, role }: Member, { lastIndex, leader }: Status): string {
  if (role === 'spare') return 'not replicating';
  if (leader === undefined) return 'no leader';
  if (matchIndex === undefined) return connected === undefined ? 'follower' : 'connected';
  const lag = Math.max(0, lastIndex - matchIndex);
  return lag < 50 ? 'up to date' : `${number(lag)} entries behind`;
}

/**
 * One line of text on a card. Long text is shortened in the middle, and condensed if it still does
 * not fit.
 */
function Line({ kind, text, x, y }: Point & { kind: string; text: string }) {
  const element = useRef<SVGTextElement>(null);
  const width = card.width - x - 10;
  const half = Math.floor(width / minCharacterWidth / 2);
  const shown = text.length > 2 * half + 1 ? `${text.slice(0, half)}…${text.slice(-half)}` : text;
  useLayoutEffect(() => {
    const line = element.current;
    line?.removeAttribute('textLength');
    if (line && line.getComputedTextLength() > width) line.setAttribute('textLength', `${width}`);
  }, [shown, width]);
  return (
    <text ref={element} class={kind} x={x} y={y} lengthAdjust="spacingAndGlyphs">
      {shown}
    </text>
  );
}

function describe({ leader, servers }: Status): string {
  const leadership = leader === undefined ? 'no leader' : `${nameOf(leader)} is the leader`;
  return `${servers.length} servers, ${leadership}`;
}

function useNarrow(): boolean {
  const query = matchMedia('(max-width: 640px)');
  const [isNarrow, setNarrow] = useState(query.matches);
  useEffect(() => {
    const change = (): void => setNarrow(query.matches);
    query.addEventListener('change', change);
    return () => query.removeEventListener('change', change);
  });
  return isNarrow;
}
