# Reads the manifest.json of `docker save`, and prints the images that lack a file or have a damaged one. $members lists
# the files in the archive, and $checksums has a line FILE SHA256 for each regular file. Since Docker 25, a file is
# named after its checksum. Older archives use other file names, and store a shared layer as a link, so their files are
# only checked for presence.
[$checksums / "\n" | .[] / " " | select(.[0] // "" | startswith("blobs/sha256/")) | select(.[0] != "blobs/sha256/\(.[1])")[0]]
  as $damaged
| .[] | select([.Config, .Layers[]?] - ($members / "\n" - $damaged) != [])
| .RepoTags[0] // .Config
