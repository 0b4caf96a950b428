/**
 * Who uses the keyboard keeps their place. A browser drops the focus when its element is removed, moved or disabled: by an action, by a link to
 * another view, or by news of the cluster. It then goes to what is left around that element, and not to the next button, which a second Enter would press.
 */
export function keepFocus(page: HTMLElement): void {
  /** What has the focus, and all around it, from the inside. Not of a dialog: after it, the reader is where they were before. */
  let trail: readonly HTMLElement[] = [];
  let isTaken = false;
  page.addEventListener('focusin', ({ target }) => {
    if (!(target instanceof HTMLElement) || target.closest('dialog') !== null) return;
    trail = trailOf(target, page);
    isTaken = false;
  });
  // With a pointer, people put the focus away on purpose.
  page.addEventListener('pointerdown', () => {
    trail = [];
    isTaken = false;
  });
  new MutationObserver((records) => {
    isTaken ||= records.some(({ type, target, removedNodes }) =>
      type === 'attributes' ? target === trail[0] : trail.some((one) => [...removedNodes].includes(one)),
    );
    if (!isTaken || page.querySelector('dialog[open]') !== null) return;
    isTaken = false;
    const { activeElement } = document;
    if (activeElement !== document.body && activeElement?.matches(':disabled') === false) return;
    const heir = trail.find((one) => one.isConnected && !one.matches(':disabled')) ?? page.querySelector('main');
    if (heir === null) return;
    if (heir.tabIndex < 0) heir.tabIndex = -1;
    heir.focus({ preventScroll: true });
  }).observe(page, { subtree: true, childList: true, attributeFilter: ['disabled'] });
}

function trailOf(element: HTMLElement | null, page: HTMLElement): readonly HTMLElement[] {
  return element === null || element === page ? [] : [element, ...trailOf(element.parentElement, page)];
}
