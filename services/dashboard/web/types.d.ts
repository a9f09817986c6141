// Types that the modules share. The browser never loads this file.

/** Anything that lit-html can render. It renders a string as text. */
type View = object | string | number | symbol | null | undefined;

/** A row by column name. The panel's query decides the types. */
type Row = Record<string, any>;

type Param = string | number | null | undefined;
type Params = Record<string, Param>;

interface Failure {
  message: string;
  code?: string | null;
  detail?: string | null;
  hint?: string | null;
  /** The character of the statement at which the error is, counted from 1. */
  position?: number | null;
  /** The statements of a script that have run before the error. */
  script?: Step[] | null;
}

/** The process of one node of a local cluster. */
interface NodeProcess {
  node: number;
  state: string;
  pid: number | null;
  log?: string;
}

interface Step {
  statement: string;
  is_rolled_back: boolean;
  /** Null for the script's last query. */
  result: ResultTable | null;
}

interface ResultTable {
  columns: { name: string; type: string }[];
  rows: (string | number | boolean | null)[][];
  more: boolean;
  affected: number;
}

type Reply<T> =
  | { value: T; error?: undefined; status?: undefined }
  | { value?: undefined; error: Failure; sql?: string; status?: number };

interface Scope {
  database?: string | null;
  schema?: string | null;
}

interface QueryOptions extends Scope {
  /** The shortest time between two runs, in milliseconds. */
  every?: number;
  /**
   * `bounded`, the default, reads a limited number of rows. A `scan` may read a whole table, and
   * slows down most. A `steady` query keeps its interval even during a failover.
   */
  pace?: "steady" | "bounded" | "scan";
  /** Its tables have no history, so it is not run for an earlier moment. */
  presentOnly?: boolean;
  /** It runs once for each value of this, and again only after an error. */
  version?: string;
  /** Another value discards the result, and runs it at once. */
  round?: number;
}

interface Query {
  name: string;
  params: (string | null)[];
  options: QueryOptions;
  at: string | null;
  /** Undefined until the first response. */
  rows?: Row[];
  error?: Failure;
  isUnreachable?: boolean;
  sql?: string;
  /** True if the server has left rows out. */
  more?: boolean;
  /** The time until the next run, in milliseconds. */
  interval: number;
  lastDuration: number;
  due: number;
  isRunning: boolean;
}

interface Column {
  title: string;
  cell: (row: Row) => View;
  /** `number` aligns to the right; `text` wraps and takes the spare width. */
  kind?: "number" | "text";
}

interface Page {
  title: string;
  /** The entry of the navigation that the page belongs to. */
  section: string;
  body: View;
  /** Links that lead to the page. */
  trail?: View[];
  actions?: View;
}

interface ChartSpec {
  label: string;
  /** Seconds since 1970 if `isTime`. */
  x: number[];
  isTime: boolean;
  series: { label: string; values: (number | null)[] }[];
  format: (value: number) => string;
  /** For the legend, if that shows more digits than the axis. */
  legend?: (value: number) => string;
  /** Positions on the x axis to mark with a line. */
  marks?: number[];
}

/** The part of uPlot's interface that the dashboard uses. */
declare class uPlot {
  constructor(options: object, data: (number | null)[][], target: HTMLElement);
  ctx: CanvasRenderingContext2D;
  bbox: { left: number; top: number; width: number; height: number };
  setData(data: (number | null)[][]): void;
  setSize(size: { width: number; height: number }): void;
  valToPos(value: number, scale: string, inCanvasPixels: boolean): number;
  destroy(): void;
}
