/**
 * Preserves the position of keyboard users. A browser drops the focus when the focused element is removed, moved or
 * disabled, which an action, a navigation or a cluster update can cause. The focus then moves to the nearest remaining
 * ancestor, and not to the next button, which a second Enter would press.
 */
export function keepFocus(page: HTMLElement): void {
  /**
   * The focused element and its ancestors, innermost first. Dialogs are ignored, so that the user returns to the
   * previous position when one closes.
   */
  let trail: readonly HTMLElement[] = [];
  let isTaken = false;
  page.addEventListener('focusin', ({ target }) => {
    if (!(target instanceof HTMLElement) || target.closest('dialog') !== null) return;
    trail = trailOf(target, page);
    isTaken = false;
  });
  // A pointer user moves the focus away deliberately.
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
