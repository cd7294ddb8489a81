version: 2
updates:
    - package-ecosystem: cargo
      directory: "/"
      schedule: { interval: weekly }
      cooldown: { default-days: 7 }
      groups: { crates: { patterns: [ "*" ] } }
    - package-ecosystem: npm
      directories: [ "/", "/site", "/typedoc" ]
      schedule: { interval: weekly }
      cooldown: { default-days: 7 }
      groups: { dev: { patterns: [ "*" ] } }
    # The NestJS module and fromRedis() read private fields, which any release may change. Each folder stays on the major version in its name.
    - package-ecosystem: npm
      directories: [ "/__test__/frameworks/*", "/__test__/clients/redis-5" ]
      schedule: { interval: weekly }
      cooldown: { default-days: 7 }
      groups: { frameworks: { patterns: [ "*" ] } }
      ignore: [ { dependency-name: "*", update-types: [ "version-update:semver-major" ] } ]
    - package-ecosystem: github-actions
      directory: "/"
      schedule: { interval: weekly }
      cooldown: { default-days: 7 }
      groups: { actions: { patterns: [ "*" ] } }
