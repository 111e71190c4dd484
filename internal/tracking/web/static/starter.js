// A first job file for the data that a user has chosen: an automatic job, which the cluster completes.

const headerBytes = 64 << 10;
const tableName = /\.(csv|tsv|jsonl|ndjson|parquet)(\.gz)?$/i;

// describe finds the splits among files, a Map by path: { train, validation, test, columns }. Only tables have columns.
export async function describe(files) {
  const paths = [...files.keys()].sort();
  const tables = paths.filter((path) => tableName.test(path));
  const folders = paths.map((path) => path.split('/').slice(0, -2).join('/') || path.split('/')[0]); // of FOLDER/CLASS/IMAGE
  const candidates = tables.length ? tables : [...new Set(folders)];
  const named = (split) => candidates.find((path) => new RegExp(`(^|[/_.-])(${split})([_.-][^/]*)?$`, 'i').test(path));

  const train = named('train|training') ?? candidates[0];
  const [validation, test] = [named('val|valid|validation'), named('test')].map((path) => (path === train ? undefined : path));
  return { train, validation, test, columns: tables.length ? await columnsOf(files.get(train)) : undefined };
}

// columnsOf returns the names in the header of a CSV file, and none for other tables.
async function columnsOf(file) {
  if (!/\.[ct]sv$/i.test(file.name)) return [];
  const text = await file.slice(0, headerBytes).text().catch(() => ''); // the upload reports that
  const header = text.match(/^("[^"]*"|[^\r\n])*/)[0];
  const splits = [',', ';', '\t', '|'].map((delimiter) => header.match(new RegExp(`("[^"]*"|[^${delimiter}])+`, 'g')) ?? []);
  const names = splits.reduce((most, split) => (split.length > most.length ? split : most));
  return names.map((name) => name.trim().replace(/^"(.*)"$/s, '$1').replaceAll('""', '"'));
}

// starter returns the job file for a result of describe.
export function starter({ train, validation, test }, target) {
  const name = train.split(/[/.]/)[0].toLowerCase().match(/[a-z0-9]+/g)?.join('-').slice(0, 63) ?? 'model';
  const fields = Object.entries({ train, validation, test, target }).filter(([, value]) => value !== undefined);
  return `name: "${name}"\ndata:\n${fields.map(([key, value]) => `  ${key}: ${JSON.stringify(value)}\n`).join('')}model: auto\n`;
}
