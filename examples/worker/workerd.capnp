# Runs the bundle of `npm run build` on this machine, with variables from the environment.
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "index.js", esModule = embed "dist/index.js")],
      compatibilityDate = "2026-11-01",
      compatibilityFlags = ["nodejs_compat"],
      bindings = [
        (name = "DATABASE_URL", fromEnvironment = "DATABASE_URL"),
        (name = "PAWL_SERVER", fromEnvironment = "PAWL_SERVER"),
        (name = "PAWL_SERVER_TOKEN", fromEnvironment = "PAWL_SERVER_TOKEN"),
        (name = "WORK_MS", fromEnvironment = "WORK_MS"),
      ],
    )),
    # The Worker reaches loopback only.
    (name = "internet", network = (allow = ["local"])),
  ],
  sockets = [(name = "http", http = (), service = "main")],
);
