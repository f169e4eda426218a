import { ask } from './ask.js';
import { showCode } from './code.js';
import { find, make, say } from './elements.js';

/**
 * What a scene shows now, next to its picture.
 *
 * @typedef {object} Drawn
 * @property {string} verdict What happened, in one or two sentences.
 * @property {boolean} good
 * @property {string} call The call of the lab's code that measured this, as text.
 * @property {unknown} result What the call returned.
 * @property {readonly import('./code.js').Line[]} lines Notes about the lines of code that matter for the picture.
 */

/**
 * A section of the page. It has a question, a picture, a verdict, and the code that measured it.
 *
 * @typedef {object} Scene
 * @property {readonly import('./ask.js').Question[]} questions
 * @property {() => number} [current] The index of the question that is shown now.
 * @property {readonly Function[]} functions The lab's functions that the scene runs. The page shows their code.
 * @property {(known: boolean) => Drawn} draw Draws the picture. `known` is false until the reader has answered. Then the picture
 * hides the answer.
 * @property {() => void} [predicted] Called after the reader has answered a question.
 */

/**
 * Builds a scene. If the reader moves something in it, the scene shows the answer and draws its picture again.
 *
 * @param {HTMLElement} place
 * @param {Scene} scene
 * @returns {{ draw: () => void, skip: () => void }} `draw` draws the picture again. `skip` shows the answer to the current
 * question.
 */
export function scene(place, { questions, current = () => 0, functions, draw, predicted }) {
  // After Back, the browser would restore the controls without an event, and they would then disagree with the picture.
  for (const input of place.querySelectorAll('input')) input.autocomplete = 'off';
  const known = new Set();
  const showCall = showCode(find(place, '.code', HTMLElement), functions);
  const asked = questions.map((question, i) => {
    const where = make('div', '');
    const skip = ask(where, question, (said) => {
      known.add(i);
      update();
      if (said) predicted?.();
    });
    return { where, skip };
  });
  find(place, '.ask', HTMLElement).append(...asked.map(({ where }) => where));

  const update = () => {
    asked.forEach(({ where }, i) => {
      where.hidden = i !== current();
    });
    const isKnown = known.has(current());
    const { verdict, good, call, result, lines } = draw(isKnown);
    say(
      find(place, '.verdict', HTMLElement),
      isKnown ? verdict : 'Answer first, or change a setting to see the result.',
    );
    place.dataset.verdict = !isKnown ? 'open' : good ? 'good' : 'bad';
    showCall(call, isKnown ? result : undefined, lines);
  };
  const skip = () => asked[current()]?.skip();
  place.addEventListener('input', () => {
    skip();
    update();
  });
  update();
  return { draw: update, skip };
}
