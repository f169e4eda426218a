/** Keeps a click or a key from reaching a button that its user hasn't seen, because the page changes while they aim. */

/** A button ignores the pointer for this long after it has appeared under it, in ms. That is about a person's reaction time. */
const UNSEEN_MS = 600;

/** @type {{ x: number, y: number } | undefined} */
let pointer;
/** @type {Element | null} */
let aimedAt = null;
let appearedAtMs = Number.NEGATIVE_INFINITY;

function buttonUnderPointer() {
  return (pointer && document.elementFromPoint(pointer.x, pointer.y)?.closest('button')) ?? null;
}

/** Call this after each update of the page. */
export function noteUpdate() {
  const button = buttonUnderPointer();
  if (button !== aimedAt) appearedAtMs = performance.now();
  aimedAt = button;
}

export function guardButtons() {
  document.addEventListener('pointermove', ({ clientX, clientY }) => {
    pointer = { x: clientX, y: clientY };
    const button = buttonUnderPointer();
    if (button !== aimedAt) appearedAtMs = Number.NEGATIVE_INFINITY;
    aimedAt = button;
  });
  document.addEventListener(
    'click',
    (event) => {
      const button = event.target instanceof Element ? event.target.closest('button') : null;
      // `detail` counts the clicks of a double click, and is 0 for the keyboard.
      const isUnseen =
        event.detail === 1 && button === aimedAt && performance.now() - appearedAtMs < UNSEEN_MS;
      if (button === null || !(isUnseen || event.detail > 1)) return;
      event.preventDefault();
      event.stopPropagation();
    },
    { capture: true },
  );
  // Holding Enter would open a dialog and then answer it.
  document.addEventListener('keydown', (event) => {
    if (event.repeat && event.key === 'Enter') event.preventDefault();
  });
}
