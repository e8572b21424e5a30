# Read by Consul and by Regrow.
datacenter = "east"
domain     = "sd.example."
alt_domain = "consul"
recursors  = ["127.0.0.1:5353"]

disable_update_check = true
enable_script_checks = true

service {
  name    = "filed"
  address = "10.0.0.7"
  port    = 5432
  tags    = ["primary", "v1",]
  meta { "build-id" = "7", team = "db" }

  check {
    args     = ["sh", "-c", "exit ${CODE:-0}"]
    interval = "1s"
  }
}

watches = [
  { type = "key", key = "watched/a", args = ["sh", "-c", "cat >>OUTPUT.key"] },
  { type = "keyprefix", prefix = "watched/", handler = "cat >>OUTPUT.keyprefix" },
  { type = "service", service = "filed", tag = "v1", passingonly = true, handler = "cat >>OUTPUT.service" },
  { type = "event", name = "deploy", handler = "cat >>OUTPUT.event" },
  {
    type         = "checks"
    state        = "warning"
    handler_type = "http"
    http_handler_config { path = "http://127.0.0.1:9700OUTPUT.checks" }
  },
]
