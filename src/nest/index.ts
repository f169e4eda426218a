export { Every } from './every.ts';
export { OncePer, type OncePerOptions } from './once-per.ts';
export {
  type PawlDynamicModule,
  PawlModule,
  type PawlModuleAsyncOptions,
  type PawlModuleOptions,
} from './pawl-module.ts';
