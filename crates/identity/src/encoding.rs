//! Base64 for the texts that each call makes or reads: authorization records and session tokens.

use std::sync::LazyLock;

use base64::engine::{
    GeneralPurposeConfig,
    general_purpose::{NO_PAD, PAD},
};

pub(crate) static PADDED: LazyLock<Fastest> = LazyLock::new(|| standard(PAD));
pub(crate) static UNPADDED: LazyLock<Fastest> = LazyLock::new(|| standard(NO_PAD));

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
type Fastest = base64::engine::Simd;
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
type Fastest = base64::engine::GeneralPurpose;

fn standard(config: GeneralPurposeConfig) -> Fastest {
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    return Fastest::standard(config);
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    return Fastest::new(&base64::alphabet::STANDARD, config);
}
