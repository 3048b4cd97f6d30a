// Whether single keys are shortcuts, in the console and in the manual.

const stored = 'jetmesh.keys';

export function keysAreOn(): boolean {
  return localStorage.getItem(stored) !== 'off';
}

export function turnKeys(on: boolean): void {
  if (on) localStorage.removeItem(stored);
  else localStorage.setItem(stored, 'off');
}
