/** @deprecated Import it from `pawl-lab`. */
export interface Table {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly (string | number)[])[];
}

/** @deprecated Import it from `pawl-lab`. */
export interface Measured {
  readonly figures: unknown;
  readonly setting: string;
  readonly table: Table;
  readonly finding: string;
  readonly tryIt: { readonly invitation: string; readonly table: Table; readonly finding: string };
}

/** @deprecated Import it from `pawl-lab`. */
export interface Block {
  readonly number: number;
  readonly title: string;
  readonly lesson: string;
  readonly needs: readonly number[];
  measure(): Measured | Promise<Measured>;
}

/** @deprecated Import it from `pawl-lab`. */
export interface Claim {
  readonly about: string;
  readonly claim: string;
  readonly measured: string;
  readonly holds: boolean;
}

/** @deprecated Use `assembly.measure()` of `pawl-lab`. */
export declare function assembly(): Measured & {
  readonly figures: {
    operations: number;
    rows: { design: string; lost: number; wedged: number; rate: number }[];
    gaps: { gapS: number; lost: number; share: number }[];
  };
};

/** @deprecated Import it from `pawl-lab`. */
export declare const blocks: readonly Block[];

/** @deprecated Import it from `pawl-lab`. */
export declare function verify(): readonly Claim[];
