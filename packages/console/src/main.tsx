import { render } from 'preact';
import { App } from './app.tsx';
import { ignoreStrayClicks } from './double-clicks.ts';
import './styles/base.css';
import './styles/layout.css';
import './styles/parts.css';
import './styles/cluster.css';
import './styles/sql.css';
import './styles/statements.css';
import './styles/table.css';

ignoreStrayClicks();
render(<App />, document.body);
