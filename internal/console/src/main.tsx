import 'uplot/dist/uPlot.min.css';
import './style/tokens.css';
import './style/console.css';
import './style/more.css';

import { render } from 'preact';

import { keepPayloads } from './api/payload';
import { App } from './app';
import { listenToKeys } from './keys';
import { revealOverrides } from './parts/unseen';
import { followLinks } from './router';
import { followSession } from './session';
import { startTheme } from './theme';

startTheme();
keepPayloads();
revealOverrides();
followLinks();
followSession();
listenToKeys();
render(<App />, document.body);
