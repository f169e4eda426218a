import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ROOT } from './release.ts';

/** Builds the package of a commit with today's compiler, and saves what a program needs of it as `archive`. */
export function packCommit(commit: string, archive: string): void {
  const tree = mkdtempSync(join(tmpdir(), 'pawl-commit-'));
  try {
    execFileSync('git', ['archive', '-o', join(tree, 'tree.tar'), commit], { cwd: ROOT });
    execFileSync('tar', ['-xf', 'tree.tar'], { cwd: tree });
    symlinkSync(join(ROOT, 'node_modules'), join(tree, 'node_modules'));
    const nested = join(tree, 'packages', 'pawl');
    const cwd = existsSync(nested) ? nested : tree;
    if (cwd === tree) execFileSync('npm', ['run', 'prepare'], { cwd });
    else
      execFileSync(join(ROOT, 'node_modules/.bin/tsc'), ['-p', 'tsconfig.build.json', '--noCheck'], { cwd });
    const sameEachTime = ['--sort=name', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner'];
    const parts = ['package.json', 'bin', 'dist', 'dist-cjs', 'legacy', 'clients/python/pawl'].filter(
      (part) => existsSync(join(cwd, part)),
    );
    execFileSync('tar', [...sameEachTime, '-czf', archive, ...parts], { cwd });
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}
