// What a packed or published package.json has that the repository's has not, and the other way round.

/** The scripts that a package manager runs in its clone when it installs from git. Both do nothing in a packed package. */
export const GIT_SCRIPTS = [ "prepare", "prepack" ]

/**
 * `manifest` with no scripts but those in `kept`. The others run files in scripts/, which is not packed.
 *
 * @param {string[]} [kept]
 */
export function withoutScripts (manifest, kept = []) {
    const scripts = Object.entries(manifest.scripts ?? {}).filter(([ name ]) => kept.includes(name))
    return { ...manifest, scripts: scripts.length > 0 ? Object.fromEntries(scripts) : undefined }
}

/** The web address of the repository in which a workflow runs, or `undefined` outside a workflow. No file names it, so a fork or a move needs no edit. */
export function repositoryUrl ({ GITHUB_SERVER_URL: server, GITHUB_REPOSITORY: repository } = process.env) {
    return server && repository ? `${server}/${repository}` : undefined
}

/** The fields of a manifest that lead to the repository. npm rejects a provenance statement unless `repository` names the workflow's own. */
export function repositoryFields (url = repositoryUrl()) {
    return url === undefined ? {} : { repository: { type: "git", url: `git+${url}.git` }, bugs: { url: `${url}/issues` }, homepage: `${url}#readme` }
}

/** `manifest` as the registry gets it. In the repository each is private, so that npm publishes none without its binary, even with --ignore-scripts. */
export function forRegistry (manifest) {
    return { ...withoutScripts(manifest), private: undefined, ...repositoryFields() }
}
