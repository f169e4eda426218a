// By default, Vite's server build leaves all packages out of the bundle. This puts them in.
export default { ssr: { noExternal: true } };
