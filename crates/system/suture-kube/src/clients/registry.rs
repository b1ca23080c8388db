//! Downloads the layers of an image, with Docker's credentials. The client checks each digest.

use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

use docker_credential::DockerCredential;
use futures_util::StreamExt as _;
use oci_client::client::{ClientConfig, ClientProtocol, linux_amd64_resolver};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference};

use super::{cause, runtime};

/// The variable with the registries that have no TLS, separated by commas.
const PLAIN: &str = "SUTURE_PLAIN_REGISTRIES";
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Passes each layer to `has_it`, the top one first, until that returns `true`.
pub(crate) fn search_layers(
    image: &str,
    bytes_max: u64,
    has_it: &mut dyn FnMut(&File) -> Result<bool, String>,
) -> Result<bool, String> {
    let image: Reference = image.parse().map_err(|error| cause(&error))?;
    image.digest().ok_or("its node doesn't know its digest")?;
    let plain =
        std::env::var(PLAIN).unwrap_or_default().split(',').map(|host| host.trim().to_owned()).collect();
    let client = Client::try_from(ClientConfig {
        protocol: ClientProtocol::HttpsExcept(plain),
        platform_resolver: Some(Box::new(linux_amd64_resolver)),
        connect_timeout: Some(SILENCE_MAX),
        read_timeout: Some(SILENCE_MAX),
        ..ClientConfig::default()
    })
    .map_err(|error| cause(&error))?;
    let login = login(image.resolve_registry());
    runtime()?.block_on(async {
        let (manifest, _) =
            client.pull_image_manifest(&image, &login).await.map_err(|error| cause(&error))?;
        for layer in manifest.layers.iter().rev() {
            // By the digest alone, because a descriptor may name other hosts.
            let parts = client.pull_blob_stream(&image, layer.digest.as_str()).await;
            let (mut parts, mut left) = (parts.map_err(|error| cause(&error))?, bytes_max);
            let mut file = tempfile::tempfile().map_err(|error| cause(&error))?;
            while let Some(part) = parts.next().await {
                let part = part.map_err(|error| cause(&error))?;
                left = left
                    .checked_sub(part.len() as u64)
                    .ok_or_else(|| format!("a layer has more than {} MiB", bytes_max >> 20))?;
                file.write_all(&part).map_err(|error| cause(&error))?;
            }
            if has_it(&file)? {
                return Ok(true);
            }
        }
        Ok(false)
    })
}

fn login(registry: &str) -> RegistryAuth {
    match docker_credential::get_credential(registry)
        .or_else(|_| docker_credential::get_podman_credential(registry))
    {
        Ok(DockerCredential::UsernamePassword(user, password)) => RegistryAuth::Basic(user, password),
        Ok(DockerCredential::IdentityToken(token)) => RegistryAuth::Basic("<token>".to_owned(), token),
        Err(_) => RegistryAuth::Anonymous,
    }
}
