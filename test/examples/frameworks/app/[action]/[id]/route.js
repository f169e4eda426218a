import { aborted, route } from '../../../routes.js';

export const POST = (request) => route(request.url, aborted(request.signal));
