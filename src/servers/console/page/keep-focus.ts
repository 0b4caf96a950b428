/**
 * Keeps keyboard users from losing their place. Browsers drop the focus when the focused element is removed, moved or
 * disabled, which can happen after an action, a navigation or a cluster update. This function then focuses the nearest
 * remaining ancestor. It avoids the next button, because pressing Enter again would activate it.
 */
export function keepFocus(page: HTMLElement): void {
  /**
   * The focused element and its ancestors, innermost first. Dialogs are ignored, so that the user returns to the
   * previous position when one closes.
   */
  let trail: readonly HTMLElement[] = [];
  let isFocusLost = false;
  page.addEventListener('focusin', ({ target }) => {
    if (!(target instanceof HTMLElement) || target.closest('dialog') !== null) return;
    trail = trailOf(target, page);
    isFocusLost = false;
  });
  // When the user clicks or taps elsewhere, the loss of focus is intentional.
  page.addEventListener('pointerdown', () => {
    trail = [];
    isFocusLost = false;
  });
  new MutationObserver((records) => {
    isFocusLost ||= records.some(({ type, target, removedNodes }) =>
      type === 'attributes' ? target === trail[0] : trail.some((one) => [...removedNodes].includes(one)),
    );
    if (!isFocusLost || page.querySelector('dialog[open]') !== null) return;
    isFocusLost = false;
    const { activeElement } = document;
    if (activeElement !== document.body && activeElement?.matches(':disabled') === false) return;
    const nextFocus = trail.find((one) => one.isConnected && !one.matches(':disabled')) ?? page.querySelector('main');
    if (nextFocus === null) return;
    if (nextFocus.tabIndex < 0) nextFocus.tabIndex = -1;
    nextFocus.focus({ preventScroll: true });
  }).observe(page, { subtree: true, childList: true, attributeFilter: ['disabled'] });
}

function trailOf(element: HTMLElement | null, page: HTMLElement): readonly HTMLElement[] {
  return element === null || element === page ? [] : [element, ...trailOf(element.parentElement, page)];
}
