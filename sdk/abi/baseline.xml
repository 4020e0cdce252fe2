<abi-corpus version='2.1' architecture='elf-amd-x86_64'>
  <elf-function-symbols>
    <elf-symbol name='probe_SKEP_ABI_MAJOR' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_ERROR_MAX' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_BUSY' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_CANCELLED' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_DEADLINE' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_DENIED' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_EXHAUSTED' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_EXISTS' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_INTERNAL' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_INVALID' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_NOTFOUND' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_PLUGIN_LOST' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_PRECONDITION' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_UNAVAILABLE' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_E_UNIMPLEMENTED' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_ID_MAX' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_LB_RESERVED_MARK' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_LOG_DEBUG' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_LOG_ERROR' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_LOG_INFO' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_LOG_WARNING' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_NOTE_DESC_SIZE' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_NOTE_TYPE' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_OK' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_PENDING' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_PLUGIN_CONCURRENT' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_PLUGIN_PROCESS_ONLY' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_SKEP_REQUEST_MAX' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_base_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_host' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_host_metric_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_instance' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_lb_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_network_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_note' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_plugin' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_runtime_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_runtime_attach_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_runtime_content_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_runtime_exec_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_runtime_files_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_runtime_images_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_str' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
    <elf-symbol name='probe_skep_volume_1' type='func-type' binding='global-binding' visibility='default-visibility' is-defined='yes'/>
  </elf-function-symbols>
  <abi-instr address-size='64' path='sdk/abi/probe.c' language='LANG_C99'>
    <type-decl name='char' size-in-bits='8' id='type-id-1'/>
    <array-type-def dimensions='1' type-id='type-id-1' size-in-bits='2048' id='type-id-2'>
      <subrange length='256' type-id='type-id-3' id='type-id-4'/>
    </array-type-def>
    <array-type-def dimensions='1' type-id='type-id-1' size-in-bits='64' id='type-id-5'>
      <subrange length='8' type-id='type-id-3' id='type-id-6'/>
    </array-type-def>
    <enum-decl name='constant_SKEP_ABI_MAJOR' id='type-id-7'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_ABI_MAJOR' value='1'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_ERROR_MAX' id='type-id-9'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_ERROR_MAX' value='8192'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_BUSY' id='type-id-10'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_BUSY' value='-4'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_CANCELLED' id='type-id-11'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_CANCELLED' value='-10'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_DEADLINE' id='type-id-12'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_DEADLINE' value='-11'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_DENIED' id='type-id-13'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_DENIED' value='-8'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_EXHAUSTED' id='type-id-14'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_EXHAUSTED' value='-7'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_EXISTS' id='type-id-15'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_EXISTS' value='-3'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_INTERNAL' id='type-id-16'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_INTERNAL' value='-12'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_INVALID' id='type-id-17'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_INVALID' value='-1'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_NOTFOUND' id='type-id-18'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_NOTFOUND' value='-2'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_PLUGIN_LOST' id='type-id-19'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_PLUGIN_LOST' value='-13'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_PRECONDITION' id='type-id-20'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_PRECONDITION' value='-6'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_UNAVAILABLE' id='type-id-21'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_UNAVAILABLE' value='-5'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_E_UNIMPLEMENTED' id='type-id-22'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_E_UNIMPLEMENTED' value='-9'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_ID_MAX' id='type-id-23'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_ID_MAX' value='128'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_LB_RESERVED_MARK' id='type-id-24'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_LB_RESERVED_MARK' value='1936418160'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_LOG_DEBUG' id='type-id-25'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_LOG_DEBUG' value='0'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_LOG_ERROR' id='type-id-26'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_LOG_ERROR' value='3'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_LOG_INFO' id='type-id-27'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_LOG_INFO' value='1'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_LOG_WARNING' id='type-id-28'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_LOG_WARNING' value='2'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_NOTE_DESC_SIZE' id='type-id-29'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_NOTE_DESC_SIZE' value='256'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_NOTE_TYPE' id='type-id-30'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_NOTE_TYPE' value='1397441872'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_OK' id='type-id-31'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_OK' value='0'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_PENDING' id='type-id-32'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_PENDING' value='1'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_PLUGIN_CONCURRENT' id='type-id-33'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_PLUGIN_CONCURRENT' value='1'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_PLUGIN_PROCESS_ONLY' id='type-id-34'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_PLUGIN_PROCESS_ONLY' value='2'/>
    </enum-decl>
    <enum-decl name='constant_SKEP_REQUEST_MAX' id='type-id-35'>
      <underlying-type type-id='type-id-8'/>
      <enumerator name='value_SKEP_REQUEST_MAX' value='1048576'/>
    </enum-decl>
    <type-decl name='int' size-in-bits='32' id='type-id-36'/>
    <type-decl name='long int' size-in-bits='64' id='type-id-37'/>
    <class-decl name='skep_base_1' size-in-bits='640' is-struct='yes' visibility='default' id='type-id-38'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='capabilities' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='configure' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='probe' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='restore' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='restore_done' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='drain' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='shutdown' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='dump' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='reconfigure' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_host' size-in-bits='640' is-struct='yes' visibility='default' id='type-id-41'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='abi_major' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='abi_minor' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='ctx' type-id='type-id-42' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='get_extension' type-id='type-id-43' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='log' type-id='type-id-44' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='log_level' type-id='type-id-45' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='complete' type-id='type-id-46' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='emit' type-id='type-id-47' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='cancelled' type-id='type-id-48' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='deadline_ms' type-id='type-id-49' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_host_metric_1' size-in-bits='192' is-struct='yes' visibility='default' id='type-id-50'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='add' type-id='type-id-51' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='set' type-id='type-id-51' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_instance' size-in-bits='320' is-struct='yes' visibility='default' id='type-id-52'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='self' type-id='type-id-42' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='get_interface' type-id='type-id-53' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='destroy' type-id='type-id-54' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='cancel' type-id='type-id-55' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_lb_1' size-in-bits='704' is-struct='yes' visibility='default' id='type-id-56'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='endpoint_attach' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='endpoint_detach' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='apply' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='cut' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='connections' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='dump' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='check' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='stats' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='release' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='fabric_set' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_network_1' size-in-bits='960' is-struct='yes' visibility='default' id='type-id-57'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='create' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='remove' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='endpoint_create' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='endpoint_remove' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='join' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='leave' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='check' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='list' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='peers_apply' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='nodes_apply' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='vips_apply' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='fabric' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='key' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='reach' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_note' size-in-bits='2208' is-struct='yes' visibility='default' id='type-id-58'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='name_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='desc_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='type' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='name' type-id='type-id-5' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='160'>
        <var-decl name='desc' type-id='type-id-2' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_plugin' size-in-bits='640' is-struct='yes' visibility='default' id='type-id-59'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='abi_major' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='abi_minor' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='96'>
        <var-decl name='host_minor_needed' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='id' type-id='type-id-60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='version' type-id='type-id-60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='vendor' type-id='type-id-60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='interfaces' type-id='type-id-60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='config_schema' type-id='type-id-60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='create' type-id='type-id-61' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='flags' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='544'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='options_schema' type-id='type-id-60' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_runtime_1' size-in-bits='960' is-struct='yes' visibility='default' id='type-id-62'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='fingerprint' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='create' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='start' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='wait' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='stop' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='signal' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='remove' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='inspect' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='list' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='events' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='stats' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='release' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='pause' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='update' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_runtime_attach_1' size-in-bits='256' is-struct='yes' visibility='default' id='type-id-63'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='open' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='resize' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='close_stdin' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_runtime_content_1' size-in-bits='640' is-struct='yes' visibility='default' id='type-id-64'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='stat' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='manifest' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='read' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='write' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='tag' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='load' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='save' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='push' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='space' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_runtime_exec_1' size-in-bits='448' is-struct='yes' visibility='default' id='type-id-65'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='create' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='start' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='resize' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='wait' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='close_stdin' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='signal' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_runtime_files_1' size-in-bits='256' is-struct='yes' visibility='default' id='type-id-66'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='stat' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='read' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='write' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_runtime_images_1' size-in-bits='448' is-struct='yes' visibility='default' id='type-id-67'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='pull' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='inspect' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='list' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='remove' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='resolve' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='login' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_str' size-in-bits='128' is-struct='yes' visibility='default' id='type-id-68'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='ptr' type-id='type-id-60' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='len' type-id='type-id-69' visibility='default'/>
      </data-member>
    </class-decl>
    <class-decl name='skep_volume_1' size-in-bits='1344' is-struct='yes' visibility='default' id='type-id-70'>
      <data-member access='public' layout-offset-in-bits='0'>
        <var-decl name='struct_size' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='32'>
        <var-decl name='reserved' type-id='type-id-39' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='64'>
        <var-decl name='create' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='128'>
        <var-decl name='remove' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='192'>
        <var-decl name='get' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='256'>
        <var-decl name='list' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='320'>
        <var-decl name='validate' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='384'>
        <var-decl name='publish' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='448'>
        <var-decl name='unpublish' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='512'>
        <var-decl name='usage' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='576'>
        <var-decl name='mounts' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='640'>
        <var-decl name='stage' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='704'>
        <var-decl name='unstage' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='768'>
        <var-decl name='node_info' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='832'>
        <var-decl name='attach' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='896'>
        <var-decl name='detach' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='960'>
        <var-decl name='expand' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1024'>
        <var-decl name='capacity' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1088'>
        <var-decl name='fence' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1152'>
        <var-decl name='unfence' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1216'>
        <var-decl name='snapshot' type-id='type-id-40' visibility='default'/>
      </data-member>
      <data-member access='public' layout-offset-in-bits='1280'>
        <var-decl name='remove_snapshot' type-id='type-id-40' visibility='default'/>
      </data-member>
    </class-decl>
    <typedef-decl name='__int32_t' type-id='type-id-36' id='type-id-71'/>
    <typedef-decl name='__int64_t' type-id='type-id-37' id='type-id-72'/>
    <typedef-decl name='__uint32_t' type-id='type-id-73' id='type-id-74'/>
    <typedef-decl name='int32_t' type-id='type-id-71' id='type-id-75'/>
    <typedef-decl name='int64_t' type-id='type-id-72' id='type-id-76'/>
    <typedef-decl name='size_t' type-id='type-id-3' id='type-id-69'/>
    <typedef-decl name='skep_base_1' type-id='type-id-38' id='type-id-77'/>
    <typedef-decl name='skep_call' type-id='type-id-78' id='type-id-40'/>
    <typedef-decl name='skep_host' type-id='type-id-41' id='type-id-79'/>
    <typedef-decl name='skep_host_metric_1' type-id='type-id-50' id='type-id-80'/>
    <typedef-decl name='skep_instance' type-id='type-id-52' id='type-id-81'/>
    <typedef-decl name='skep_lb_1' type-id='type-id-56' id='type-id-82'/>
    <typedef-decl name='skep_network_1' type-id='type-id-57' id='type-id-83'/>
    <typedef-decl name='skep_note' type-id='type-id-58' id='type-id-84'/>
    <typedef-decl name='skep_op' type-id='type-id-85' id='type-id-86'/>
    <typedef-decl name='skep_plugin' type-id='type-id-59' id='type-id-87'/>
    <typedef-decl name='skep_runtime_1' type-id='type-id-62' id='type-id-88'/>
    <typedef-decl name='skep_runtime_attach_1' type-id='type-id-63' id='type-id-89'/>
    <typedef-decl name='skep_runtime_content_1' type-id='type-id-64' id='type-id-90'/>
    <typedef-decl name='skep_runtime_exec_1' type-id='type-id-65' id='type-id-91'/>
    <typedef-decl name='skep_runtime_files_1' type-id='type-id-66' id='type-id-92'/>
    <typedef-decl name='skep_runtime_images_1' type-id='type-id-67' id='type-id-93'/>
    <typedef-decl name='skep_status' type-id='type-id-75' id='type-id-94'/>
    <typedef-decl name='skep_str' type-id='type-id-68' id='type-id-95'/>
    <typedef-decl name='skep_volume_1' type-id='type-id-70' id='type-id-96'/>
    <typedef-decl name='uint32_t' type-id='type-id-74' id='type-id-39'/>
    <type-decl name='unnamed-enum-underlying-type-32' is-anonymous='yes' size-in-bits='32' alignment-in-bits='32' id='type-id-8'/>
    <type-decl name='unsigned int' size-in-bits='32' id='type-id-73'/>
    <type-decl name='unsigned long int' size-in-bits='64' id='type-id-3'/>
    <qualified-type-def type-id='type-id-1' const='yes' id='type-id-97'/>
    <pointer-type-def type-id='type-id-97' size-in-bits='64' id='type-id-60'/>
    <qualified-type-def type-id='type-id-77' const='yes' id='type-id-98'/>
    <pointer-type-def type-id='type-id-98' size-in-bits='64' id='type-id-99'/>
    <qualified-type-def type-id='type-id-41' const='yes' id='type-id-100'/>
    <qualified-type-def type-id='type-id-79' const='yes' id='type-id-101'/>
    <pointer-type-def type-id='type-id-100' size-in-bits='64' id='type-id-102'/>
    <pointer-type-def type-id='type-id-101' size-in-bits='64' id='type-id-103'/>
    <qualified-type-def type-id='type-id-80' const='yes' id='type-id-104'/>
    <pointer-type-def type-id='type-id-104' size-in-bits='64' id='type-id-105'/>
    <qualified-type-def type-id='type-id-81' const='yes' id='type-id-106'/>
    <pointer-type-def type-id='type-id-106' size-in-bits='64' id='type-id-107'/>
    <pointer-type-def type-id='type-id-108' size-in-bits='64' id='type-id-61'/>
    <qualified-type-def type-id='type-id-82' const='yes' id='type-id-109'/>
    <pointer-type-def type-id='type-id-109' size-in-bits='64' id='type-id-110'/>
    <qualified-type-def type-id='type-id-83' const='yes' id='type-id-111'/>
    <pointer-type-def type-id='type-id-111' size-in-bits='64' id='type-id-112'/>
    <qualified-type-def type-id='type-id-84' const='yes' id='type-id-113'/>
    <pointer-type-def type-id='type-id-113' size-in-bits='64' id='type-id-114'/>
    <qualified-type-def type-id='type-id-87' const='yes' id='type-id-115'/>
    <pointer-type-def type-id='type-id-115' size-in-bits='64' id='type-id-116'/>
    <qualified-type-def type-id='type-id-88' const='yes' id='type-id-117'/>
    <pointer-type-def type-id='type-id-117' size-in-bits='64' id='type-id-118'/>
    <qualified-type-def type-id='type-id-89' const='yes' id='type-id-119'/>
    <pointer-type-def type-id='type-id-119' size-in-bits='64' id='type-id-120'/>
    <qualified-type-def type-id='type-id-90' const='yes' id='type-id-121'/>
    <pointer-type-def type-id='type-id-121' size-in-bits='64' id='type-id-122'/>
    <qualified-type-def type-id='type-id-91' const='yes' id='type-id-123'/>
    <pointer-type-def type-id='type-id-123' size-in-bits='64' id='type-id-124'/>
    <qualified-type-def type-id='type-id-92' const='yes' id='type-id-125'/>
    <pointer-type-def type-id='type-id-125' size-in-bits='64' id='type-id-126'/>
    <qualified-type-def type-id='type-id-93' const='yes' id='type-id-127'/>
    <pointer-type-def type-id='type-id-127' size-in-bits='64' id='type-id-128'/>
    <qualified-type-def type-id='type-id-95' const='yes' id='type-id-129'/>
    <pointer-type-def type-id='type-id-129' size-in-bits='64' id='type-id-130'/>
    <qualified-type-def type-id='type-id-96' const='yes' id='type-id-131'/>
    <pointer-type-def type-id='type-id-131' size-in-bits='64' id='type-id-132'/>
    <pointer-type-def type-id='type-id-86' size-in-bits='64' id='type-id-133'/>
    <pointer-type-def type-id='type-id-134' size-in-bits='64' id='type-id-45'/>
    <pointer-type-def type-id='type-id-135' size-in-bits='64' id='type-id-48'/>
    <pointer-type-def type-id='type-id-136' size-in-bits='64' id='type-id-47'/>
    <pointer-type-def type-id='type-id-137' size-in-bits='64' id='type-id-49'/>
    <pointer-type-def type-id='type-id-138' size-in-bits='64' id='type-id-78'/>
    <pointer-type-def type-id='type-id-139' size-in-bits='64' id='type-id-44'/>
    <pointer-type-def type-id='type-id-140' size-in-bits='64' id='type-id-46'/>
    <pointer-type-def type-id='type-id-141' size-in-bits='64' id='type-id-51'/>
    <pointer-type-def type-id='type-id-142' size-in-bits='64' id='type-id-54'/>
    <pointer-type-def type-id='type-id-143' size-in-bits='64' id='type-id-55'/>
    <pointer-type-def type-id='type-id-144' size-in-bits='64' id='type-id-42'/>
    <pointer-type-def type-id='type-id-145' size-in-bits='64' id='type-id-43'/>
    <pointer-type-def type-id='type-id-146' size-in-bits='64' id='type-id-53'/>
    <class-decl name='skep_op' is-struct='yes' visibility='default' is-declaration-only='yes' id='type-id-85'/>
    <type-decl name='void' id='type-id-144'/>
    <function-decl name='probe_skep_str' mangled-name='probe_skep_str' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_str'>
      <parameter type-id='type-id-130' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_host' mangled-name='probe_skep_host' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_host'>
      <parameter type-id='type-id-103' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_host_metric_1' mangled-name='probe_skep_host_metric_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_host_metric_1'>
      <parameter type-id='type-id-105' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_plugin' mangled-name='probe_skep_plugin' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_plugin'>
      <parameter type-id='type-id-116' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_instance' mangled-name='probe_skep_instance' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_instance'>
      <parameter type-id='type-id-107' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_note' mangled-name='probe_skep_note' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_note'>
      <parameter type-id='type-id-114' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_base_1' mangled-name='probe_skep_base_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_base_1'>
      <parameter type-id='type-id-99' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_runtime_1' mangled-name='probe_skep_runtime_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_runtime_1'>
      <parameter type-id='type-id-118' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_runtime_exec_1' mangled-name='probe_skep_runtime_exec_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_runtime_exec_1'>
      <parameter type-id='type-id-124' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_runtime_images_1' mangled-name='probe_skep_runtime_images_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_runtime_images_1'>
      <parameter type-id='type-id-128' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_runtime_content_1' mangled-name='probe_skep_runtime_content_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_runtime_content_1'>
      <parameter type-id='type-id-122' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_runtime_attach_1' mangled-name='probe_skep_runtime_attach_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_runtime_attach_1'>
      <parameter type-id='type-id-120' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_runtime_files_1' mangled-name='probe_skep_runtime_files_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_runtime_files_1'>
      <parameter type-id='type-id-126' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_network_1' mangled-name='probe_skep_network_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_network_1'>
      <parameter type-id='type-id-112' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_lb_1' mangled-name='probe_skep_lb_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_lb_1'>
      <parameter type-id='type-id-110' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_skep_volume_1' mangled-name='probe_skep_volume_1' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_skep_volume_1'>
      <parameter type-id='type-id-132' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_ABI_MAJOR' mangled-name='probe_SKEP_ABI_MAJOR' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_ABI_MAJOR'>
      <parameter type-id='type-id-7' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_OK' mangled-name='probe_SKEP_OK' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_OK'>
      <parameter type-id='type-id-31' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_PENDING' mangled-name='probe_SKEP_PENDING' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_PENDING'>
      <parameter type-id='type-id-32' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_INVALID' mangled-name='probe_SKEP_E_INVALID' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_INVALID'>
      <parameter type-id='type-id-17' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_NOTFOUND' mangled-name='probe_SKEP_E_NOTFOUND' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_NOTFOUND'>
      <parameter type-id='type-id-18' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_EXISTS' mangled-name='probe_SKEP_E_EXISTS' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_EXISTS'>
      <parameter type-id='type-id-15' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_BUSY' mangled-name='probe_SKEP_E_BUSY' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_BUSY'>
      <parameter type-id='type-id-10' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_UNAVAILABLE' mangled-name='probe_SKEP_E_UNAVAILABLE' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_UNAVAILABLE'>
      <parameter type-id='type-id-21' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_PRECONDITION' mangled-name='probe_SKEP_E_PRECONDITION' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_PRECONDITION'>
      <parameter type-id='type-id-20' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_EXHAUSTED' mangled-name='probe_SKEP_E_EXHAUSTED' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_EXHAUSTED'>
      <parameter type-id='type-id-14' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_DENIED' mangled-name='probe_SKEP_E_DENIED' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_DENIED'>
      <parameter type-id='type-id-13' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_UNIMPLEMENTED' mangled-name='probe_SKEP_E_UNIMPLEMENTED' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_UNIMPLEMENTED'>
      <parameter type-id='type-id-22' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_CANCELLED' mangled-name='probe_SKEP_E_CANCELLED' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_CANCELLED'>
      <parameter type-id='type-id-11' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_DEADLINE' mangled-name='probe_SKEP_E_DEADLINE' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_DEADLINE'>
      <parameter type-id='type-id-12' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_INTERNAL' mangled-name='probe_SKEP_E_INTERNAL' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_INTERNAL'>
      <parameter type-id='type-id-16' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_E_PLUGIN_LOST' mangled-name='probe_SKEP_E_PLUGIN_LOST' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_E_PLUGIN_LOST'>
      <parameter type-id='type-id-19' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_ID_MAX' mangled-name='probe_SKEP_ID_MAX' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_ID_MAX'>
      <parameter type-id='type-id-23' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_REQUEST_MAX' mangled-name='probe_SKEP_REQUEST_MAX' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_REQUEST_MAX'>
      <parameter type-id='type-id-35' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_ERROR_MAX' mangled-name='probe_SKEP_ERROR_MAX' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_ERROR_MAX'>
      <parameter type-id='type-id-9' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_LOG_DEBUG' mangled-name='probe_SKEP_LOG_DEBUG' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_LOG_DEBUG'>
      <parameter type-id='type-id-25' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_LOG_INFO' mangled-name='probe_SKEP_LOG_INFO' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_LOG_INFO'>
      <parameter type-id='type-id-27' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_LOG_WARNING' mangled-name='probe_SKEP_LOG_WARNING' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_LOG_WARNING'>
      <parameter type-id='type-id-28' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_LOG_ERROR' mangled-name='probe_SKEP_LOG_ERROR' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_LOG_ERROR'>
      <parameter type-id='type-id-26' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_PLUGIN_CONCURRENT' mangled-name='probe_SKEP_PLUGIN_CONCURRENT' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_PLUGIN_CONCURRENT'>
      <parameter type-id='type-id-33' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_PLUGIN_PROCESS_ONLY' mangled-name='probe_SKEP_PLUGIN_PROCESS_ONLY' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_PLUGIN_PROCESS_ONLY'>
      <parameter type-id='type-id-34' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_NOTE_TYPE' mangled-name='probe_SKEP_NOTE_TYPE' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_NOTE_TYPE'>
      <parameter type-id='type-id-30' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_NOTE_DESC_SIZE' mangled-name='probe_SKEP_NOTE_DESC_SIZE' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_NOTE_DESC_SIZE'>
      <parameter type-id='type-id-29' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-decl name='probe_SKEP_LB_RESERVED_MARK' mangled-name='probe_SKEP_LB_RESERVED_MARK' visibility='default' binding='global' size-in-bits='64' elf-symbol-id='probe_SKEP_LB_RESERVED_MARK'>
      <parameter type-id='type-id-24' name='value'/>
      <return type-id='type-id-144'/>
    </function-decl>
    <function-type size-in-bits='64' id='type-id-108'>
      <parameter type-id='type-id-103'/>
      <return type-id='type-id-107'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-134'>
      <parameter type-id='type-id-102'/>
      <return type-id='type-id-75'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-135'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-133'/>
      <return type-id='type-id-75'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-137'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-133'/>
      <return type-id='type-id-76'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-136'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-133'/>
      <parameter type-id='type-id-95'/>
      <return type-id='type-id-75'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-138'>
      <parameter type-id='type-id-42'/>
      <parameter type-id='type-id-133'/>
      <parameter type-id='type-id-95'/>
      <return type-id='type-id-94'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-141'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-95'/>
      <parameter type-id='type-id-76'/>
      <return type-id='type-id-144'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-139'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-133'/>
      <parameter type-id='type-id-75'/>
      <parameter type-id='type-id-95'/>
      <return type-id='type-id-144'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-140'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-133'/>
      <parameter type-id='type-id-94'/>
      <parameter type-id='type-id-95'/>
      <parameter type-id='type-id-95'/>
      <return type-id='type-id-144'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-142'>
      <parameter type-id='type-id-42'/>
      <return type-id='type-id-144'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-143'>
      <parameter type-id='type-id-42'/>
      <parameter type-id='type-id-133'/>
      <return type-id='type-id-144'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-145'>
      <parameter type-id='type-id-102'/>
      <parameter type-id='type-id-60'/>
      <return type-id='type-id-42'/>
    </function-type>
    <function-type size-in-bits='64' id='type-id-146'>
      <parameter type-id='type-id-42'/>
      <parameter type-id='type-id-60'/>
      <return type-id='type-id-42'/>
    </function-type>
  </abi-instr>
</abi-corpus>
