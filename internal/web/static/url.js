// The parameters of the URL, as in #/?sort=time, hold how the user has arranged a page. A bookmark and Back restore it.

// parameters returns the parameters of the current page.
export const parameters = () => new URLSearchParams(location.hash.split(/\?(.*)/s)[1]);

// remember replaces the parameters, without a new entry in the browser's history. A list repeats its parameter, and
// undefined leaves it out.
export function remember(values) {
  const query = new URLSearchParams(Object.entries(values).flatMap(([name, value]) => [value ?? []].flat().map((v) => [name, v])));
  const hash = `${location.hash.split('?')[0] || '#/'}${query.size ? `?${query}` : ''}`;
  if (hash !== location.hash) history.replaceState(null, '', hash);
}
