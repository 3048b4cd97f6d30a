const stored = 'jetmesh.theme';

export function startTheme(): void {
  const wanted = new URLSearchParams(location.search).get('theme') ?? localStorage.getItem(stored);
  if (wanted === 'light' || wanted === 'dark') document.documentElement.dataset['theme'] = wanted;
}

export function changeTheme(): void {
  const root = document.documentElement;
  const dark = root.dataset['theme'] ? root.dataset['theme'] === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  root.dataset['theme'] = dark ? 'light' : 'dark';
  localStorage.setItem(stored, root.dataset['theme']);
  root.dispatchEvent(new Event('themechange'));
}
